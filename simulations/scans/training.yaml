# Trains one U-Net on the scans of three hospitals. See docs/guide/scans.md.
apiVersion: hanse.dev/v1alpha1
kind: FederatedTraining
metadata:
  name: scans
  namespace: radiology
spec:
  purpose: Segment an organ and its lesion
  app:
    source:
      path: app
    runConfig:
      num-server-rounds: 8
  dataset: scans
  clusters:
    minimum: 3
