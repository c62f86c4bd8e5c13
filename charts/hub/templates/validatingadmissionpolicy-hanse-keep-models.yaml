# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-models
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
      - persistentvolumeclaims
      operations:
      - DELETE
  validations:
  - expression: 'oldObject.metadata.name != "hanse-models" || oldObject.spec.?volumeName.orValue("") == "" ||

      oldObject.metadata.?annotations[?"hanse.dev/may-delete"].orValue("") == "true" ||

      namespaceObject.?status.?phase.orValue("") == "Terminating"'
    messageExpression: '"this would delete all models and journals of the namespace; fetch the models that you need,
      then allow it with: kubectl -n " + oldObject.metadata.namespace + " annotate pvc hanse-models hanse.dev/may-delete=true"'
    reason: Forbidden
