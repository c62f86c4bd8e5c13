# Everything of an edge is in this one namespace: the agent, its clients, and the owner's datasets and policies.
apiVersion: v1
kind: Namespace
metadata:
  name: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/warn: restricted
