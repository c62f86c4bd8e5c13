# Made by `make generate` from the Kustomize manifests.
# Registry and path of the images.
registry: "registry.example/hanse"
# Tag of the images. Empty: the chart's version.
tag: ""
namespace:
  # Include the namespace. Only for `helm template`.
  create: false
crds:
  # Include the resource definitions. Uninstalling keeps them.
  enabled: true
# More labels for the chart's objects and pods.
commonLabels: {}
# More labels for the pods.
podLabels: {}
# More annotations for the pods.
podAnnotations: {}
pod: {}
  # affinity (object): Affinity of the pods.
  # hostAliases (array): Entries for the pods' /etc/hosts.
  # imagePullSecrets (array): Secrets for the registry, such as `[{name: login}]`.
  # nodeSelector (object): Labels of the nodes on which the pods may run.
  # priorityClassName (string): PriorityClass of the pods.
  # runtimeClassName (string): RuntimeClass of the pods.
  # tolerations (array): Taints that the pods tolerate.
podDefaults:
  # Labels for every pod of Hanse, the chart's own included.
  labels: {}
  # Annotations for every pod of Hanse, the chart's own included.
  annotations: {}
  # nodeSelector (object): Labels of the nodes for the pods that Hanse starts.
  # tolerations (array): Taints that the pods that Hanse starts tolerate.
  # priorityClassName (string): PriorityClass of the pods that Hanse starts.
  # resources (object): Their requests and limits, where a training or Hanse states none.
  # seLinuxOptions (object): The SELinux `level` of every pod of Hanse, the chart's own included.
  # env (array): Environment variables of clients, each with `name` and `value`.
resources:
  # Requests and limits of the container `agent`.
  agent: {"requests": {"cpu": "50m", "memory": "128Mi"}, "limits": {"memory": "512Mi"}}
  # Requests and limits of the container `gate`.
  gate: {"requests": {"cpu": "50m", "memory": "128Mi"}, "limits": {"memory": "512Mi"}}
bandwidth: {}
  # upload (string): Limit for all transfers to the hub together, from `100kbit` to `10Gbit`, or `none`.
  # download (string): Limit for all transfers from the hub together, from `100kbit` to `10Gbit`, or `none`.
# global (object): Values of a parent chart. Not used.
