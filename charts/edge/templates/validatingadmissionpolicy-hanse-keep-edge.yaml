# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-edge
  annotations:
    argocd.argoproj.io/sync-wave: '-1'
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups:
      - ''
      apiVersions:
      - '*'
      resources:
      - namespaces
      resourceNames:
      - hanse
      operations:
      - DELETE
    - apiGroups:
      - apiextensions.k8s.io
      apiVersions:
      - '*'
      resources:
      - customresourcedefinitions
      resourceNames:
      - edgedatasets.hanse.dev
      - edgepolicies.hanse.dev
      operations:
      - DELETE
  validations:
  - expression: 'false'
    message: this would delete the volumes, data sets and policies of the edge; first remove the agent with kubectl
      delete -k OVERLAY
    reason: Forbidden
