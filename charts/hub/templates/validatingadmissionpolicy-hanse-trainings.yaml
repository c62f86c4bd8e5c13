# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-trainings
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
      - hanse.dev
      apiVersions:
      - '*'
      resources:
      - federatedtrainings
      operations:
      - UPDATE
  validations:
  - expression: '(has(oldObject.status) && has(oldObject.status.completedAt) && has(oldObject.spec.retrainPolicy)
      &&

      oldObject.spec.retrainPolicy == ''OnChange'') || !has(object.spec.strategy) || !has(oldObject.spec.strategy)
      ||

      (has(object.spec.strategy.parameters) == has(oldObject.spec.strategy.parameters) &&

      (!has(object.spec.strategy.parameters) ||

      object.spec.strategy.parameters == oldObject.spec.strategy.parameters))'
    message: parameters cannot change after creation; create another FederatedTraining instead
    reason: Invalid
