# For people, not for Hanse: whoever may view or edit a namespace (the cluster's own roles view, edit and admin) may do so with
# the datasets and policies in it. Their status is the agent's alone.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hanse-datasets-view
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  # Users with Kubernetes' role `view`, `edit` or `admin` in a namespace can see its datasets and policies.
  - apiGroups: [hanse.dev]
    resources: [edgedatasets, edgepolicies]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hanse-datasets-edit
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  # Users with Kubernetes' role `edit` or `admin` in a namespace can change its datasets and policies.
  - apiGroups: [hanse.dev]
    resources: [edgedatasets, edgepolicies]
    verbs: [create, update, patch, delete, deletecollection]
