# The members of the federation, as the hub knows them.
apiVersion: hanse.dev/v1alpha1
kind: EdgeCluster
metadata:
  name: machine
spec:
  acceptance: Accepted
---
apiVersion: hanse.dev/v1alpha1
kind: EdgeCluster
metadata:
  name: office
spec:
  acceptance: Accepted
---
apiVersion: hanse.dev/v1alpha1
kind: EdgeCluster
metadata:
  name: road
spec:
  acceptance: Accepted
---
apiVersion: hanse.dev/v1alpha1
kind: EdgeCluster
metadata:
  name: servers
spec:
  acceptance: Accepted
