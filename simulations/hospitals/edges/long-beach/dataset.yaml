# V.A. Medical Center, Long Beach: the dataset's name, where a training finds it, and what the hub may know of it.
apiVersion: hanse.dev/v1alpha1
kind: EdgeDataset
metadata:
  name: heart-disease
  namespace: hanse
spec:
  name: heart-disease
  volume:
    configMap:
      name: long-beach-heart-disease
  mountPath: /data
  nodeConfig:
    data: $(MOUNT_PATH)/long-beach.csv
  declare:
    examples: 200
