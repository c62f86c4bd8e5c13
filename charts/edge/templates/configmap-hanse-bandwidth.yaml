# Made by `make generate` from the Kustomize manifests.
{{- if .Values.bandwidth }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: hanse-bandwidth
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
    {{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
data: {{ toJson .Values.bandwidth }}
{{- end }}
