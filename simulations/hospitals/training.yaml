# What the data scientist writes: the app, the dataset's name, and who may take part. A cluster cannot read the app's directory:
# there, apply packed/training.yaml.
apiVersion: hanse.dev/v1alpha1
kind: FederatedTraining
metadata:
  name: hospitals
  namespace: cardiology
spec:
  app:
    source:
      path: app
    runConfig:
      num-server-rounds: 20
  dataset: heart-disease
  clusters:
    minimum: 3
  round:
    deadlineSeconds: 60
