# Made by `make generate` from the Kustomize manifests.
{{- if .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy" }}
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: hanse-creators
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
spec:
  failurePolicy: Fail
  reinvocationPolicy: IfNeeded
  matchConstraints:
    resourceRules:
    - apiGroups:
      - hanse.dev
      apiVersions:
      - '*'
      resources:
      - federatedtrainings
      operations:
      - CREATE
      - UPDATE
  matchConditions:
  - name: not-the-coordinator
    expression: request.userInfo.username != "system:serviceaccount:hanse-system:hanse-coordinator"
  - name: writes-no-new-name
    expression: '!object.metadata.?annotations[?"hanse.dev/creator"].hasValue() || (oldObject != null &&

      object.metadata.annotations["hanse.dev/creator"] == oldObject.metadata.?annotations[?"hanse.dev/creator"].orValue(""))'
  variables:
  - name: same
    expression: 'oldObject != null &&

      object.?spec.?app == oldObject.?spec.?app && object.?spec.?dataset == oldObject.?spec.?dataset &&

      object.?spec.?client.?image.orValue("") == oldObject.?spec.?client.?image.orValue("") &&

      object.?spec.?server.?image.orValue("") == oldObject.?spec.?server.?image.orValue("") &&

      object.?spec.?purpose.orValue("") == oldObject.?spec.?purpose.orValue("")'
  - name: creator
    expression: 'variables.same ? string(oldObject.metadata.?annotations[?"hanse.dev/creator"].orValue("")) : request.userInfo.username'
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: 'has(object.metadata.annotations)

        ? [JSONPatch{op: "add", path: "/metadata/annotations/hanse.dev~1creator", value: variables.creator}]

        : [JSONPatch{op: "add", path: "/metadata/annotations", value: {"hanse.dev/creator": variables.creator}}]'
{{- end }}
