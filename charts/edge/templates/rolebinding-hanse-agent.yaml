# Made by `make generate` from the Kustomize manifests.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hanse-agent
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hanse-agent
subjects:
- kind: ServiceAccount
  name: hanse-agent
  namespace: hanse
