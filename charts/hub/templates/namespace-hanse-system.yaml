# Made by `make generate` from the Kustomize manifests.
{{- if .Values.namespace.create }}
apiVersion: v1
kind: Namespace
metadata:
  name: hanse-system
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/warn: restricted
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
{{- end }}
