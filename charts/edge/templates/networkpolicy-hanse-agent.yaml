# Made by `make generate` from the Kustomize manifests.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hanse-agent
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
  - Egress
  egress:
  - ports:
    - protocol: TCP
      port: 443
    - protocol: TCP
      port: 6443
    - protocol: TCP
      port: 16443
