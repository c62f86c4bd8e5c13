# Made by `make generate` from the Kustomize manifests.
{{- if not (lookup "v1" "ServiceAccount" "hanse" "default") }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: default
  namespace: hanse
{{- with and .Values.commonLabels (dict "labels" .Values.commonLabels) }}{{ toYaml . | nindent 2 }}{{- end }}
automountServiceAccountToken: false
{{- end }}
