# Hungarian Institute of Cardiology, Budapest: the dataset's name, where a training finds it, and what the hub may know of it.
apiVersion: hanse.dev/v1alpha1
kind: EdgeDataset
metadata:
  name: heart-disease
  namespace: hanse
spec:
  name: heart-disease
  volume:
    configMap:
      name: budapest-heart-disease
  mountPath: /data
  nodeConfig:
    data: $(MOUNT_PATH)/budapest.csv
  declare:
    examples: 294
