# Made by `make generate` from the Kustomize manifests.
# registry, tag: where the images are
# namespace.create: only for `helm template`; `helm install --create-namespace` makes it otherwise
# crds.enabled: the resource definitions, which stay when the chart is uninstalled
# pod: fields of the pod, such as imagePullSecrets, nodeSelector and tolerations
# door (hub): fields of the Service that edges reach, such as {type: LoadBalancer}
# config (hub): settings to change, see docs/reference/settings.md
registry: registry.example/hanse
tag: 0.2.0
namespace:
  create: false
crds:
  enabled: true
pod: {}
door: {}
config: {}
