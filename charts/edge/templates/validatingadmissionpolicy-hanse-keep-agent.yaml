# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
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
  failurePolicy: Ignore
  paramKind:
    apiVersion: apiextensions.k8s.io/v1
    kind: CustomResourceDefinition
  matchConstraints:
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: hanse
        app.kubernetes.io/component: agent
    resourceRules:
    - apiGroups:
      - apps
      apiVersions:
      - v1
      resources:
      - deployments
      operations:
      - CREATE
      - UPDATE
  matchConditions:
  - name: is-real
    expression: '!request.dryRun'
  - name: changes-image
    expression: oldObject == null || object.spec.template.spec.containers.exists(new, new.name == "agent" && !oldObject.spec.template.spec.containers.exists(old,
      old.image == new.image))
  variables:
  - name: agent
    expression: object.spec.template.metadata.?annotations[?"hanse.dev/version"].orValue("0.0").split(".")
  - name: definition
    expression: params.metadata.?annotations[?"hanse.dev/version"].orValue("0.0").split(".")
  validations:
  - expression: int(variables.agent[0]) * 1000 + int(variables.agent[1]) >= int(variables.definition[0]) * 1000
      + int(variables.definition[1])
    messageExpression: '''this agent is older than the CRD '' + params.metadata.name + '' of Hanse '' + variables.definition.join(''.'')
      + ''; keep the newer version, or first roll back the CRDs and then repeat the command'''
    reason: Forbidden
