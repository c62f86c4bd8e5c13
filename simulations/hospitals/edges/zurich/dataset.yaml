# University Hospital, Zurich: the dataset's name, where a training finds it, and what the hub may know of it.
apiVersion: hanse.dev/v1alpha1
kind: EdgeDataset
metadata:
  name: heart-disease
  namespace: hanse
spec:
  name: heart-disease
  volume:
    configMap:
      name: zurich-heart-disease
  mountPath: /data
  nodeConfig:
    data: $(MOUNT_PATH)/zurich.csv
  declare:
    examples: 123
