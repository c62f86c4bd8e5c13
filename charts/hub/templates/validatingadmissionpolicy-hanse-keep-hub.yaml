# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-hub
  annotations:
    argocd.argoproj.io/sync-wave: '-1'
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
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
      - hanse-system
      operations:
      - DELETE
    - apiGroups:
      - apiextensions.k8s.io
      apiVersions:
      - '*'
      resources:
      - customresourcedefinitions
      resourceNames:
      - federatedtrainings.hanse.dev
      - edgeclusters.hanse.dev
      - modelservices.hanse.dev
      operations:
      - DELETE
  validations:
  - expression: 'false'
    message: this would delete all trainings and members; first remove the coordinator with kubectl delete -k OVERLAY
    reason: Forbidden
