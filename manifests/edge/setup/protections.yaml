# Kubernetes silently drops the fields that a resource definition lacks. After a rollback, a rule with `release` or a private
# dataset would let everything leave. These policies refuse such a definition; an older agent then refuses what it cannot read.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-rules
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
spec:
  # The API server finds a new paramKind only after 30 seconds. With Fail, a repeated installation would be refused until then.
  failurePolicy: Ignore
  paramKind: {apiVersion: hanse.dev/v1alpha1, kind: EdgePolicy}
  matchConstraints:
    resourceRules:
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: [v1]
        resources: [customresourcedefinitions]
        resourceNames: [edgepolicies.hanse.dev]
        operations: [UPDATE]
  variables:
    - name: fields
      expression: dyn(object).spec.versions[0].schema.openAPIV3Schema.properties.spec.properties.rules.items.properties
  validations:
    - expression: >-
        dyn(params).spec.rules.all(rule, rule.all(field, field in variables.fields &&
        (!has(variables.fields[field].properties) || rule[field].all(inner, inner in variables.fields[field].properties))))
      messageExpression: >-
        'this version of Hanse would ignore newer fields of EdgePolicy ' + params.metadata.name +
        ', such as release; keep the newer version, or first delete the rules that have them'
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-keep-rules
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-keep-rules
  paramRef: {namespace: hanse, selector: {}, parameterNotFoundAction: Allow}
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-privacy
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
spec:
  # The API server finds a new paramKind only after 30 seconds. With Fail, a repeated installation would be refused until then.
  failurePolicy: Ignore
  paramKind: {apiVersion: hanse.dev/v1alpha1, kind: EdgeDataset}
  matchConstraints:
    resourceRules:
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: [v1]
        resources: [customresourcedefinitions]
        resourceNames: [edgedatasets.hanse.dev]
        operations: [UPDATE]
  variables:
    - name: fields
      expression: dyn(object).spec.versions[0].schema.openAPIV3Schema.properties.spec.properties
  validations:
    - expression: "!has(params.spec.privacy) || 'privacy' in variables.fields"
      messageExpression: >-
        'this version of Hanse would ignore spec.privacy of EdgeDataset ' + params.metadata.name +
        '; keep the newer version, or first delete this dataset'
      reason: Forbidden
    - expression: "!has(dyn(params).spec.columns) || 'columns' in variables.fields"
      messageExpression: >-
        'this version of Hanse would ignore spec.columns of EdgeDataset ' + params.metadata.name +
        '; keep the newer version, or first delete this dataset'
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-keep-privacy
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-keep-privacy
  paramRef: {namespace: hanse, selector: {}, parameterNotFoundAction: Allow}
  validationActions: [Deny]
