apiVersion: hanse.dev/v1alpha1
kind: FederatedTraining
metadata:
  name: digits
  namespace: vision
spec:
  app:
    source:
      path: app
    runConfig:
      num-server-rounds: 10
  dataset: digits
  clusters:
    minimum: 8
  round:
    deadlineSeconds: 120
    minimumFraction: "0.8"  # without this, the training needs every edge in every round
