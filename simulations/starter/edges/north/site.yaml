# What the owner of this site's data declares: the dataset, and who may train on it.
apiVersion: hanse.dev/v1alpha1
kind: EdgeDataset
metadata:
  name: samples
  namespace: hanse
spec:
  name: samples
  volume:
    configMap:
      name: samples
  mountPath: /data
  nodeConfig:
    data: $(MOUNT_PATH)/data.csv
---
apiVersion: hanse.dev/v1alpha1
kind: EdgePolicy
metadata:
  name: lab
  namespace: hanse
spec:
  rules:
    - name: lab-only
      effect: Allow
      trainings:
        - namespace: lab
          name: "*"
      datasets:
        - samples
