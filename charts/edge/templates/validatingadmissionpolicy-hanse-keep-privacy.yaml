# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-privacy
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Ignore
  paramKind:
    apiVersion: hanse.dev/v1alpha1
    kind: EdgeDataset
  matchConstraints:
    resourceRules:
    - apiGroups:
      - apiextensions.k8s.io
      apiVersions:
      - v1
      resources:
      - customresourcedefinitions
      resourceNames:
      - edgedatasets.hanse.dev
      operations:
      - UPDATE
  variables:
  - name: fields
    expression: dyn(object).spec.versions[0].schema.openAPIV3Schema.properties.spec.properties
  validations:
  - expression: '!has(params.spec.privacy) || ''privacy'' in variables.fields'
    messageExpression: '''this version of Hanse would ignore spec.privacy of EdgeDataset '' + params.metadata.name
      + ''; keep the newer version, or first delete this dataset'''
    reason: Forbidden
  - expression: '!has(dyn(params).spec.columns) || ''columns'' in variables.fields'
    messageExpression: '''this version of Hanse would ignore spec.columns of EdgeDataset '' + params.metadata.name
      + ''; keep the newer version, or first delete this dataset'''
    reason: Forbidden
