# Made by `make generate` from the Kustomize manifests.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hanse-metrics
  namespace: hanse-system
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: hanse
      app.kubernetes.io/component: coordinator
  policyTypes:
  - Ingress
  ingress:
  - from:
    - namespaceSelector:
        matchLabels:
          hanse.dev/reads-metrics: 'true'
    ports:
    - protocol: TCP
      port: 8081
