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
---
# Helm and kubectl continue after a refused object. This policy keeps them from installing the older agent next to the
# definitions that they could not replace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-agent
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Ignore
  paramKind: {apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition}
  matchConstraints:
    objectSelector:
      matchLabels: {app.kubernetes.io/name: hanse, app.kubernetes.io/component: agent}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        resources: [deployments]
        operations: [CREATE, UPDATE]
  matchConditions:
    # A dry run of a rollback has not replaced the definitions.
    - name: is-real
      expression: "!request.dryRun"
    # An installed agent may still be scaled or restarted, such as that of a second federation which is upgraded later.
    - name: changes-image
      expression: >-
        oldObject == null || object.spec.template.spec.containers.exists(new, new.name == "agent" &&
        !oldObject.spec.template.spec.containers.exists(old, old.image == new.image))
  variables:
    # Agents and definitions of 0.12.0 state no version.
    - name: agent
      expression: object.spec.template.metadata.?annotations[?"hanse.dev/version"].orValue("0.0").split(".")
    - name: definition
      expression: params.metadata.?annotations[?"hanse.dev/version"].orValue("0.0").split(".")
  validations:
    - expression: >-
        int(variables.agent[0]) * 1000 + int(variables.agent[1]) >=
        int(variables.definition[0]) * 1000 + int(variables.definition[1])
      messageExpression: >-
        'this agent is older than the CRD ' + params.metadata.name + ' of Hanse ' + variables.definition.join('.') +
        '; keep the newer version, or first roll back the CRDs and then repeat the command'
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-keep-agent
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-keep-agent
  paramRef:
    selector:
      matchLabels: {app.kubernetes.io/name: hanse}
    parameterNotFoundAction: Allow
  validationActions: [Deny]
