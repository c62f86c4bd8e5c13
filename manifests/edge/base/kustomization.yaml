# The edge agent, in the namespace hanse that ../setup makes, all but the invitation: `hanse join HUB --token T --ca-hash H
# --only-invitation` prints the ConfigMap and the Secret that name the hub and the NetworkPolicy that leads there. Without
# --only-invitation it prints these manifests, too.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../keep
  - rbac.yaml
  - networkpolicies.yaml
  - service.yaml
  - deployment.yaml
components:
  - ../../release
