# Made by `make generate` from the Kustomize manifests.
apiVersion: v1
kind: ConfigMap
metadata:
  name: hanse-coordinator
  namespace: hanse-system
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
    hanse.dev/settings: 'true'
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
data:
  config.json: {{ mustMergeOverwrite (.Files.Get "config.json" | fromJson) .Values.config | toPrettyJson | quote }}
