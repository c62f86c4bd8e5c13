# What this hospital's owner declares: the dataset, and who may train and serve.
apiVersion: hanse.dev/v1alpha1
kind: EdgeDataset
metadata:
  name: scans
  namespace: hanse
spec:
  name: scans
  volume:
    hostPath:
      path: data  # make_data.py writes it; `hanse handout` writes the files for real edges
  nodeConfig:
    data: $(MOUNT_PATH)
---
apiVersion: hanse.dev/v1alpha1
kind: EdgePolicy
metadata:
  name: radiology
  namespace: hanse
spec:
  rules:
    - name: radiology-only
      effect: Allow
      serve: Allow
      trainings:
        - namespace: radiology
          name: "*"
      datasets:
        - scans
