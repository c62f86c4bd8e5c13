"""What the hub reads and stores besides its own kinds: apps (`app_store`), the history of rounds
(`round_histories`), records for backups (`restored_trainings`), and other Kubernetes objects
(`cluster_objects`).
"""
