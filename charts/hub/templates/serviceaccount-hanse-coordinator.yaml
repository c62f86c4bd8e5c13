# Made by `make generate` from the Kustomize manifests.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: hanse-coordinator
  namespace: hanse-system
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
automountServiceAccountToken: false
