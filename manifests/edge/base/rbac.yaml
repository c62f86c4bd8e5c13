# What the agent may do, all of it in its own namespace. The comment above a rule says why; it is copied to
# docs/reference/permissions.md by `make generate`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: hanse-agent
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
automountServiceAccountToken: false
---
# Clients run as the namespace's default account, which may do nothing and whose token no pod gets.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: default
  namespace: hanse
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hanse-agent
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
rules:
  # Reads the owner's datasets and policies.
  - apiGroups: [hanse.dev]
    resources: [edgedatasets, edgepolicies]
    verbs: [list, watch]
  # Reports whether a dataset is available, and what is wrong with a policy.
  - apiGroups: [hanse.dev]
    resources: [edgedatasets/status, edgepolicies/status]
    verbs: [patch]
  # Runs each client as a Job, and tries the gate's PVC with one.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, create, patch, delete]
  # Sets the Job as the owner of its client's objects. The admission plugin OwnerReferencesPermissionEnforcement,
  # which some clusters have, requires this permission for it.
  - apiGroups: [batch]
    resources: [jobs/finalizers]
    verbs: [update]
  # Reports why Kueue does not admit a client, on a cluster that has Kueue.
  - apiGroups: [kueue.x-k8s.io]
    resources: [workloads]
    verbs: [list]
  # Restricts each client's connections to the gate, before it starts, and who can ask a model server.
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, create, patch, delete]
  # Runs the model servers that the owner's policies allow, with their addresses and numbers of pods. Adds the
  # gate's PVC to the agent's own Deployment, and reads the gate's address.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, create, patch, delete]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [get, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, create, patch, delete]
  # Passes apps to clients, checks whether a dataset's ConfigMap exists, and confirms `hanse leave`. Lists the
  # logs of clients that ended, so that it can delete them after a week. Watches the keys that policies name.
  # Stores the apps that the owner is to review.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, delete]
  # Fits the requests of its pods to the limits of the namespace.
  - apiGroups: [""]
    resources: [limitranges]
    verbs: [list]
  # Records what private datasets have spent.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [hanse-privacy-budgets]
    verbs: [patch]
  # Stores the agent's identity, and the passes and settings of clients. Reads the URL of the owner's webhook.
  # Stores the key with which model servers copy their model. Keeps the last lines of clients that ended.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch, delete]
  # Reports why a client does not start and when it has ended; sees when `hanse leave` has marked the agent's pod.
  # Deletes the pod of an agent whose node is lost.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, delete]
  # Marks the pods that hold the quota of a private dataset as ready, so that Kueue does not evict them.
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
  # Reports the last lines of a client that failed.
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  # Reports what the scheduler and the node say about a client that waits. Tells the owner what needs attention.
  - apiGroups: [""]
    resources: [events]
    verbs: [list, watch, create]
  # Checks whether a dataset's PVC exists; creates PVCs for datasets from buckets, for clients' state, for
  # the gate and for the models of model servers.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hanse-agent
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hanse-agent
subjects:
  - kind: ServiceAccount
    name: hanse-agent
    namespace: hanse
