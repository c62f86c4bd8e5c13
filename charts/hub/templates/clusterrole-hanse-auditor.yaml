# Made by `make generate` from the Kustomize manifests.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hanse-auditor
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
rules:
- apiGroups:
  - hanse.dev
  resources:
  - federatedtrainings
  - modelservices
  - edgeclusters
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - configmaps
  verbs:
  - get
- apiGroups:
  - ''
  resources:
  - events
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - rbac.authorization.k8s.io
  resources:
  - roles
  - rolebindings
  - clusterroles
  - clusterrolebindings
  verbs:
  - get
  - list
