# On a real cluster, the owner runs: kubectl apply --server-side -k .
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - site.yaml
configMapGenerator:
  - name: readings
    namespace: hanse
    files:
      - readings.csv
    options:
      disableNameSuffixHash: true
