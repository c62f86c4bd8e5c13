# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-keep-rounds
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
spec:
  policyName: hanse-keep-rounds
  validationActions:
  - Deny
