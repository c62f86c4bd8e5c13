# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-edge
  annotations:
    argocd.argoproj.io/sync-wave: '-1'
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: hanse
    resourceRules:
    - apiGroups:
      - ''
      apiVersions:
      - '*'
      resources:
      - namespaces
      resourceNames:
      - hanse
      operations:
      - DELETE
    - apiGroups:
      - apiextensions.k8s.io
      apiVersions:
      - '*'
      resources:
      - customresourcedefinitions
      resourceNames:
      - edgedatasets.hanse.dev
      - edgepolicies.hanse.dev
      operations:
      - DELETE
    - apiGroups:
      - ''
      apiVersions:
      - '*'
      resources:
      - persistentvolumeclaims
      operations:
      - DELETE
    - apiGroups:
      - hanse.dev
      apiVersions:
      - '*'
      resources:
      - edgepolicies
      operations:
      - UPDATE
      - DELETE
  variables:
  - name: mayDelete
    expression: oldObject.metadata.?annotations[?"hanse.dev/may-delete"].orValue("") == "true"
  - name: guardsDecisions
    expression: request.resource.resource == "edgepolicies" && !variables.mayDelete
  - name: decisions
    expression: oldObject.metadata.?annotations[?"hanse.dev/approvals"].orValue("")
  validations:
  - expression: request.resource.resource in ["persistentvolumeclaims", "edgepolicies"]
    message: this would delete the volumes, datasets and policies of the edge; first remove the agent with hanse
      leave, helm uninstall or kubectl delete -k OVERLAY
    reason: Forbidden
  - expression: 'request.resource.resource != "persistentvolumeclaims" || oldObject.metadata.name != "hanse-gate"
      ||

      oldObject.spec.?volumeName.orValue("") == "" || variables.mayDelete'
    message: this would delete the audit log and the gate's keys; first remove the agent with hanse leave, or annotate
      the PVC with hanse.dev/may-delete=true
    reason: Forbidden
  - expression: '!variables.guardsDecisions || request.operation != "UPDATE" ||

      object.metadata.?annotations[?"hanse.dev/approvals"].orValue("") == variables.decisions ||

      request.?options.?fieldManager.orValue("") in ["hanse", "hanse-cli", "kubectl-annotate", "kubectl-edit", "kubectl-patch"]'
    message: this would overwrite the approvals and rejections in the hanse.dev/approvals annotation; omit that
      annotation from the manifest, and use kubectl apply --server-side instead of kubectl replace or Argo CD's
      Replace=true. To discard them, or to restore those of a backup, annotate the policy with hanse.dev/may-delete=true
    reason: Forbidden
  - expression: '!variables.guardsDecisions || request.operation != "DELETE" ||

      !variables.decisions.matches(''"result": *"Rejected"'') || request.?options.?preconditions.?uid.orValue("")
      != ""'
    message: this would delete a rejection, so that a rule with automatic approval could run the rejected code;
      change the policy with kubectl apply, or stop all trainings with hanse policy stop --all. To discard the rejection,
      annotate the policy with hanse.dev/may-delete=true. If you are uninstalling the agent, repeat the command
    reason: Forbidden
