# Serves the forecaster on the hub and at each site. Simulations do not need it.
apiVersion: hanse.dev/v1alpha1
kind: ModelService
metadata:
  name: forecast
  namespace: operations
spec:
  model:
    training: sensors
  # Serve at every edge that has the dataset.
  clusters: {}
  # Accept a newer model only if its error is no higher.
  rollout:
    metric: mae
    mode: Min
