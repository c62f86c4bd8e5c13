# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-rules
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
    kind: EdgePolicy
  matchConstraints:
    resourceRules:
    - apiGroups:
      - apiextensions.k8s.io
      apiVersions:
      - v1
      resources:
      - customresourcedefinitions
      resourceNames:
      - edgepolicies.hanse.dev
      operations:
      - UPDATE
  variables:
  - name: fields
    expression: dyn(object).spec.versions[0].schema.openAPIV3Schema.properties.spec.properties.rules.items.properties
  validations:
  - expression: dyn(params).spec.rules.all(rule, rule.all(field, field in variables.fields && (!has(variables.fields[field].properties)
      || rule[field].all(inner, inner in variables.fields[field].properties))))
    messageExpression: '''this version of Hanse would ignore newer fields of EdgePolicy '' + params.metadata.name
      + '', such as release; keep the newer version, or first delete the rules that have them'''
    reason: Forbidden
