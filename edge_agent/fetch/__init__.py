"""Copies a dataset from an S3 bucket into a volume that clients mount. It runs in a separate pod.

Only this pod has the owner's Secret and access to the storage. `storage` lists and reads the bucket, `disk`
writes the objects. Start reading in `__main__`.
"""

OBJECTS = "objects"
"""The directory of a claim that clients mount. It exists once all objects have been fetched."""
