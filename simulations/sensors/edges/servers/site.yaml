# What this site's owner declares: the dataset, and who may train and serve.
apiVersion: hanse.dev/v1alpha1
kind: EdgeDataset
metadata:
  name: readings
  namespace: hanse
spec:
  name: readings
  volume:
    configMap:
      name: readings
  mountPath: /data
  nodeConfig:
    data: $(MOUNT_PATH)/readings.csv
---
apiVersion: hanse.dev/v1alpha1
kind: EdgePolicy
metadata:
  name: operations
  namespace: hanse
spec:
  rules:
    - name: operations-only
      effect: Allow
      serve: Allow
      trainings:
        - namespace: operations
          name: "*"
      datasets:
        - readings
