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
  validations:
  - expression: request.resource.resource == "persistentvolumeclaims"
    message: this would delete the volumes, datasets and policies of the edge; first remove the agent with hanse
      leave, helm uninstall or kubectl delete -k OVERLAY
    reason: Forbidden
  - expression: 'request.resource.resource != "persistentvolumeclaims" || oldObject.metadata.name != "hanse-gate"
      ||

      oldObject.spec.?volumeName.orValue("") == "" ||

      oldObject.metadata.?annotations[?"hanse.dev/may-delete"].orValue("") == "true"'
    message: this would delete the audit log and the gate's keys; first remove the agent with hanse leave, or annotate
      the PVC with hanse.dev/may-delete=true
    reason: Forbidden
