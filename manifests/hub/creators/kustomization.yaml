# Records the creator of each training, also of those from kubectl and GitOps tools. It needs Kubernetes 1.36 or newer.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - admission.yaml
