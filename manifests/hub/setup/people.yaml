# For people, not for Hanse's programs: users who may view or edit a namespace (Kubernetes' roles view, edit and admin) may do so with
# its trainings and model services. Their status is the coordinator's alone. Members (EdgeClusters) are for the hub's administrators.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hanse-trainings-view
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  # Users with Kubernetes' role `view`, `edit` or `admin` in a namespace can see its trainings and services.
  - apiGroups: [hanse.dev]
    resources: [federatedtrainings, modelservices]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hanse-trainings-edit
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  # Users with Kubernetes' role `edit` or `admin` in a namespace can change its trainings and services.
  - apiGroups: [hanse.dev]
    resources: [federatedtrainings, modelservices]
    verbs: [create, update, patch, delete, deletecollection]
---
# For data scientists, who may look for clusters with a dataset: kubectl create clusterrolebinding hanse-clusters-view
# --clusterrole hanse-clusters-view --group GROUP
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hanse-clusters-view
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
rules:
  # Users with the ClusterRole `hanse-clusters-view` can list the federation's clusters and their datasets.
  - apiGroups: [hanse.dev]
    resources: [edgeclusters]
    verbs: [get, list, watch]
  # They can also read which image the coordinator runs, to fetch models and journals from a volume.
  - apiGroups: [apps]
    resources: [deployments]
    resourceNames: [hanse-coordinator]
    verbs: [get]
  # They can read the coordinator's settings, so that `hanse apply` knows which images it allows, and the settings
  # for all pods, which the pod of `hanse models` needs.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [hanse-coordinator, hanse-pod-defaults]
    verbs: [get]
---
# Bind it in a team's namespace only. Like every role that starts pods, it can use that namespace's Secrets through them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hanse-data-scientist
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
rules:
  # `hanse-data-scientist`: runs trainings and model services.
  - apiGroups: [hanse.dev]
    resources: [federatedtrainings, modelservices]
    verbs: [get, list, watch, create, update, patch, delete]
  # `hanse-data-scientist`: stores apps and reads rounds.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, update, patch, delete]
  # `hanse-data-scientist`: provides the logins of model stores, trackers and registries, and certificates for services.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create, delete]
  # `hanse-data-scientist`: fetches models and journals through a pod, which could also mount the namespace's Secrets.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, delete]
  # `hanse-data-scientist`: calls commands and model servers in pods.
  - apiGroups: [""]
    resources: [pods/exec, pods/portforward]
    verbs: [get, create]
  # `hanse-data-scientist`: reads logs and the metrics of model servers.
  - apiGroups: [""]
    resources: [pods/log, pods/proxy]
    verbs: [get]
  # `hanse-data-scientist`: sees why something waits.
  - apiGroups: [""]
    resources: [events, limitranges, persistentvolumeclaims, services]
    verbs: [get, list, watch]
---
# Bind it for the cluster. Tokens, the CA and the coordinator's settings also need Kubernetes' role `edit` in hanse-system.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hanse-hub-operator
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
rules:
  # `hanse-hub-operator`: approves, labels and expels clusters.
  - apiGroups: [hanse.dev]
    resources: [edgeclusters]
    verbs: [get, list, watch, create, update, patch, delete]
  # `hanse-hub-operator`: suspends, changes and deletes the work of all teams.
  - apiGroups: [hanse.dev]
    resources: [federatedtrainings, modelservices]
    verbs: [get, list, watch, patch, delete]
  # `hanse-hub-operator`: runs `hanse export`.
  - apiGroups: [""]
    resources: [configmaps, namespaces]
    verbs: [get, list]
  # `hanse-hub-operator`: runs `hanse doctor`.
  - apiGroups: [""]
    resources: [events, limitranges, nodes, persistentvolumeclaims, pods]
    verbs: [get, list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [list]
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [get]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
    verbs: [get]
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
---
# Bind it for the cluster, or in one namespace. It changes nothing, and reads no Secret and no model.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hanse-auditor
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
rules:
  # `hanse-auditor`: sees who trained what, and with which clusters.
  - apiGroups: [hanse.dev]
    resources: [federatedtrainings, modelservices, edgeclusters]
    verbs: [get, list, watch]
  # `hanse-auditor`: reads rounds, apps and kept logs; RBAC cannot tell these ConfigMaps from others.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get]
  # `hanse-auditor`: reads what happened.
  - apiGroups: [""]
    resources: [events]
    verbs: [get, list, watch]
  # `hanse-auditor`: sees who has which role.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, rolebindings, clusterroles, clusterrolebindings]
    verbs: [get, list]
