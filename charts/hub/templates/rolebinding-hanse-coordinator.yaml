# Made by `make generate` from the Kustomize manifests.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hanse-coordinator
  namespace: hanse-system
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hanse-coordinator
subjects:
- kind: ServiceAccount
  name: hanse-coordinator
  namespace: hanse-system
