# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-creators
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
      - CREATE
      - UPDATE
  matchConditions:
  - name: names-another-user
    expression: '!(object.metadata.?annotations[?"hanse.dev/creator"].orValue("") in ["", request.userInfo.username])'
  variables:
  - name: creator
    expression: object.metadata.annotations["hanse.dev/creator"]
  - name: kept
    expression: oldObject != null && oldObject.metadata.?annotations[?"hanse.dev/creator"].orValue("") == variables.creator
  - name: hub
    expression: 'authorizer.group("hanse.dev").resource("federatedtrainings").subresource("status")

      .namespace(request.namespace).check("patch").allowed()'
  validations:
  - expression: variables.kept || variables.hub
    message: the annotation hanse.dev/creator can name only you; set it to the name from kubectl auth whoami, or
      remove it
    reason: Forbidden
  - expression: '!variables.kept ||

      (object.spec.app == oldObject.spec.app && object.spec.dataset == oldObject.spec.dataset &&

      object.spec.?client.?image.orValue("") == oldObject.spec.?client.?image.orValue("") &&

      object.spec.?server.?image.orValue("") == oldObject.spec.?server.?image.orValue("") &&

      object.spec.?purpose.orValue("") == oldObject.spec.?purpose.orValue("")) ||

      variables.hub'
    message: only its creator changes the app, images, dataset or purpose of a training; also set the annotation
      hanse.dev/creator to your own name, as hanse apply does
    reason: Forbidden
