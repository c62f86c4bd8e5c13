# Cleveland Clinic Foundation: the dataset's name, where a training finds it, and what the hub may know of it.
apiVersion: hanse.dev/v1alpha1
kind: EdgeDataset
metadata:
  name: heart-disease
  namespace: hanse
spec:
  name: heart-disease
  volume:
    configMap:
      name: cleveland-heart-disease
  mountPath: /data
  nodeConfig:
    data: $(MOUNT_PATH)/cleveland.csv
  declare:
    examples: 303
