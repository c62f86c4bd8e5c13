# Made by `make generate` from the Kustomize manifests.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hanse-default-deny
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
spec:
  podSelector: {}
  policyTypes:
  - Ingress
  - Egress
