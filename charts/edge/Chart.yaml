# Made by `make generate` from the Kustomize manifests.
apiVersion: v2
name: hanse-edge
description: Hanse's edge agent, which takes part in a federation.
version: 0.14.0
appVersion: 0.14.0
kubeVersion: '>=1.31.0-0'
