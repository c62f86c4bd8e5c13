# While the agent is installed, nobody deletes its namespace, its definitions or the PVC with its audit log.
# Flux and Argo CD delete what an overlay no longer has. Argo CD applies this
# policy before it deletes anything (sync-wave), as Flux always does.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-edge
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  matchConstraints:
    # Resource definitions have no namespace, and always match.
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: hanse}
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        resources: [namespaces]
        resourceNames: [hanse]
        operations: [DELETE]
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: ["*"]
        resources: [customresourcedefinitions]
        resourceNames: [edgedatasets.hanse.dev, edgepolicies.hanse.dev]
        operations: [DELETE]
      # Without resourceNames, which a request for several PVCs would pass.
      - apiGroups: [""]
        apiVersions: ["*"]
        resources: [persistentvolumeclaims]
        operations: [DELETE]
  validations:
    - expression: request.resource.resource == "persistentvolumeclaims"
      message: >-
        this would delete the volumes, datasets and policies of the edge; first remove the agent with hanse leave,
        helm uninstall or kubectl delete -k OVERLAY
      reason: Forbidden
    # A PVC that never had a volume holds nothing.
    - expression: |-
        request.resource.resource != "persistentvolumeclaims" || oldObject.metadata.name != "hanse-gate" ||
        oldObject.spec.?volumeName.orValue("") == "" ||
        oldObject.metadata.?annotations[?"hanse.dev/may-delete"].orValue("") == "true"
      message: >-
        this would delete the audit log and the gate's keys; first remove the agent with hanse leave, or annotate the
        PVC with hanse.dev/may-delete=true
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-keep-edge
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-keep-edge
  validationActions: [Deny]
