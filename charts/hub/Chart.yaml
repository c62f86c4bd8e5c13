# Made by `make generate` from the Kustomize manifests.
apiVersion: v2
name: hanse-hub
description: 'The hub of a federation: Hanse''s coordinator and its door.'
version: 0.14.0
appVersion: 0.14.0
kubeVersion: '>=1.31.0-0'
