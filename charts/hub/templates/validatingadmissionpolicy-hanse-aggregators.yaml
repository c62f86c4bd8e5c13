# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-aggregators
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
      - batch
      apiVersions:
      - '*'
      resources:
      - jobs
      operations:
      - CREATE
      - UPDATE
  matchConditions:
  - name: not-by-the-coordinator
    expression: request.userInfo.username != "system:serviceaccount:hanse-system:hanse-coordinator"
  - name: not-by-an-administrator
    expression: '!("system:masters" in request.userInfo.?groups.orValue([]))'
  - name: labelled-as-the-coordinators
    expression: object.metadata.?labels[?"hanse.dev/runtime"].orValue("") == "coordinator"
  validations:
  - expression: oldObject != null && oldObject.metadata.?labels[?"hanse.dev/runtime"].orValue("") == "coordinator"
    message: only the coordinator of Hanse labels Jobs hanse.dev/runtime=coordinator
    reason: Forbidden
