# Made by `make generate` from the Kustomize manifests.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hanse-bandwidth
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: hanse
      app.kubernetes.io/component: agent
  policyTypes:
  - Ingress
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: hanse
          app.kubernetes.io/component: packages
    ports:
    - protocol: TCP
      port: 8446
