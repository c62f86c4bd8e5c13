"""The datasets that an edge offers: from EdgeDataset resources to the volumes that clients mount.

`offers` has the datasets as the hub and the clients see them. Start reading there. `volumes` builds the
mounts for pods. `buckets` (pure) and `bucket_claims` copy datasets from S3 buckets to
PersistentVolumeClaims.
"""
