# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-keep-agent
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: hanse-keep-agent
  paramRef:
    selector:
      matchLabels:
        app.kubernetes.io/name: hanse
    parameterNotFoundAction: Allow
  validationActions:
  - Deny
