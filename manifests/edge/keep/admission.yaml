# While the agent is installed, nobody deletes its namespace, its definitions or the PVC with its audit log,
# and no manifest overwrites the owner's decisions.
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
      - apiGroups: [hanse.dev]
        apiVersions: ["*"]
        resources: [edgepolicies]
        operations: [UPDATE, DELETE]
  variables:
    - name: mayDelete
      expression: oldObject.metadata.?annotations[?"hanse.dev/may-delete"].orValue("") == "true"
    - name: guardsDecisions
      expression: request.resource.resource == "edgepolicies" && !variables.mayDelete
    - name: decisions
      expression: oldObject.metadata.?annotations[?"hanse.dev/approvals"].orValue("")
  validations:
    - expression: request.resource.resource in ["persistentvolumeclaims", "edgepolicies"]
      message: >-
        this would delete the volumes, datasets and policies of the edge; first remove the agent with hanse leave,
        helm uninstall or kubectl delete -k OVERLAY
      reason: Forbidden
    # A PVC that never had a volume holds nothing.
    - expression: |-
        request.resource.resource != "persistentvolumeclaims" || oldObject.metadata.name != "hanse-gate" ||
        oldObject.spec.?volumeName.orValue("") == "" || variables.mayDelete
      message: >-
        this would delete the audit log and the gate's keys; first remove the agent with hanse leave, or annotate the
        PVC with hanse.dev/may-delete=true
      reason: Forbidden
    # A manifest either lacks the decisions, or has those of the day on which it was exported. The listed field managers
    # change only what their user asks for.
    - expression: |-
        !variables.guardsDecisions || request.operation != "UPDATE" ||
        object.metadata.?annotations[?"hanse.dev/approvals"].orValue("") == variables.decisions ||
        request.?options.?fieldManager.orValue("") in ["hanse", "hanse-cli", "kubectl-annotate", "kubectl-edit", "kubectl-patch"]
      message: >-
        this would overwrite the approvals and rejections in the hanse.dev/approvals annotation; omit that annotation from
        the manifest, and use kubectl apply --server-side instead of kubectl replace or Argo CD's Replace=true. To discard
        them, or to restore those of a backup, annotate the policy with hanse.dev/may-delete=true
      reason: Forbidden
    # Without its approvals, a training waits. Without a rejection, another rule could run the code. `hanse leave --purge`
    # passes the uid, while kubectl and GitOps tools delete by name.
    - expression: |-
        !variables.guardsDecisions || request.operation != "DELETE" ||
        !variables.decisions.matches('"result": *"Rejected"') || request.?options.?preconditions.?uid.orValue("") != ""
      message: >-
        this would delete a rejection, so that a rule with automatic approval could run the rejected code; change the policy
        with kubectl apply, or stop all trainings with hanse policy stop --all. To discard the rejection, annotate the policy
        with hanse.dev/may-delete=true. If you are uninstalling the agent, repeat the command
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
