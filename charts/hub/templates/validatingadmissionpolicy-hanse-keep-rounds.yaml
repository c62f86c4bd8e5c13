# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-rounds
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
      - DELETE
  matchConditions:
  - name: only-by-name
    expression: request.?options.?preconditions.?uid.orValue("") == ""
  - name: not-allowed
    expression: oldObject.metadata.?annotations[?"hanse.dev/may-delete"].orValue("") != "true"
  variables:
  - name: current
    expression: oldObject.?status.?round.?current.orValue(0)
  - name: phase
    expression: oldObject.?status.?phase.orValue("")
  - name: ended
    expression: variables.phase in ["Completed", "Failed", "Stopped"]
  - name: retriable
    expression: 'variables.phase == "Failed" && has(oldObject.status.retry) && !oldObject.spec.?stop.orValue(false)
      &&

      !oldObject.status.?conditions.orValue([]).exists(entry,

      entry.type == "Failed" && entry.?reason.orValue("") == "JournalGone")'
  - name: earlier
    expression: has(oldObject.status.earlierModel) && oldObject.status.earlierModel == oldObject.status.model
  - name: stored
    expression: '!variables.ended || !has(oldObject.status.model) ||

      (has(oldObject.status.run) && (variables.earlier || oldObject.status.model.round > variables.current)) ? 0
      :

      oldObject.spec.?model.?keep.hasValue() && !variables.earlier ? variables.current :

      oldObject.status.model.round'
  validations:
  - expression: '(variables.ended && !variables.retriable) || variables.stored >= variables.current - 1 ||

      namespaceObject.?status.?phase.orValue("") == "Terminating"'
    messageExpression: '"this would delete finished rounds that no stored model has. To keep them, run `hanse trainings
      " + (variables.ended ? "retry " : "stop ") + oldObject.metadata.namespace + "/" + oldObject.metadata.name
      + "` and wait until the training has ended. To discard them, allow it with: kubectl -n " + oldObject.metadata.namespace
      + " annotate ft " + oldObject.metadata.name + " hanse.dev/may-delete=true"'
    reason: Forbidden
