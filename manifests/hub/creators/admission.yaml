# The user who creates a training, or changes what it runs, becomes its creator. An update without the annotation keeps the
# creator. A name that the user writes is left for the validating policy hanse-creators, which lists the same fields.
# A webhook would work on every version of Kubernetes, but no user could change a training while the coordinator is down.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: hanse-creators
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  reinvocationPolicy: IfNeeded
  matchConstraints:
    resourceRules:
      - apiGroups: [hanse.dev]
        apiVersions: ["*"]
        resources: [federatedtrainings]
        operations: [CREATE, UPDATE]
  matchConditions:
    # The evaluation of a model has the creator of its training, or none.
    - name: not-the-coordinator
      expression: request.userInfo.username != "system:serviceaccount:hanse-system:hanse-coordinator"
    - name: writes-no-new-name
      expression: |-
        !object.metadata.?annotations[?"hanse.dev/creator"].hasValue() || (oldObject != null &&
        object.metadata.annotations["hanse.dev/creator"] == oldObject.metadata.?annotations[?"hanse.dev/creator"].orValue(""))
  variables:
    # The schema is not checked yet, so any field may be missing.
    - name: same
      expression: |-
        oldObject != null &&
        object.?spec.?app == oldObject.?spec.?app && object.?spec.?dataset == oldObject.?spec.?dataset &&
        object.?spec.?client.?image.orValue("") == oldObject.?spec.?client.?image.orValue("") &&
        object.?spec.?server.?image.orValue("") == oldObject.?spec.?server.?image.orValue("") &&
        object.?spec.?purpose.orValue("") == oldObject.?spec.?purpose.orValue("")
    - name: creator
      expression: |-
        variables.same ? string(oldObject.metadata.?annotations[?"hanse.dev/creator"].orValue("")) : request.userInfo.username
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: |-
          has(object.metadata.annotations)
          ? [JSONPatch{op: "add", path: "/metadata/annotations/hanse.dev~1creator", value: variables.creator}]
          : [JSONPatch{op: "add", path: "/metadata/annotations", value: {"hanse.dev/creator": variables.creator}}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: hanse-creators
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-creators
