# Trains one forecaster on the readings of four sites. See docs/guide/sensors.md.
apiVersion: hanse.dev/v1alpha1
kind: FederatedTraining
metadata:
  name: sensors
  namespace: operations
spec:
  app:
    source:
      path: app
    runConfig:
      num-server-rounds: 5
  dataset: readings
  clusters:
    minimum: 2
