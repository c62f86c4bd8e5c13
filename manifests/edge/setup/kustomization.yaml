# What an edge needs first, and what stays when the agent is deleted: the namespace with the owner's PVCs, and the resource
# definitions with the owner's datasets and policies. `kubectl delete -k` of this directory deletes all of that.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../../crds
  - namespace.yaml
  - people.yaml
  - protections.yaml
# Tools that delete what is no longer in Git, or in a chart, keep these.
commonAnnotations:
  argocd.argoproj.io/sync-options: Prune=false,Delete=false
  helm.sh/resource-policy: keep
  kustomize.toolkit.fluxcd.io/prune: disabled
patches:
  # An edge has nothing to do with these three: they live on the hub.
  - target: {kind: CustomResourceDefinition, name: federatedtrainings.hanse.dev}
    patch: |-
      $patch: delete
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: federatedtrainings.hanse.dev}
  - target: {kind: CustomResourceDefinition, name: edgeclusters.hanse.dev}
    patch: |-
      $patch: delete
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: edgeclusters.hanse.dev}
  - target: {kind: CustomResourceDefinition, name: modelservices.hanse.dev}
    patch: |-
      $patch: delete
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: modelservices.hanse.dev}
