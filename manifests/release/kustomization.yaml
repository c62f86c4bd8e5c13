# The one place that says which images a release runs. registry.example does not exist: put yours there, or take
# manifests/release/local (images that were built and loaded on the machine).
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
images:
  - name: hanse/coordinator
    newName: registry.example/hanse/coordinator
    newTag: 0.14.0
  - name: hanse/edge-agent
    newName: registry.example/hanse/edge-agent
    newTag: 0.14.0
  - name: hanse/client
    newName: registry.example/hanse/client
    newTag: 0.14.0
configurations:
  - image-fields.yaml
