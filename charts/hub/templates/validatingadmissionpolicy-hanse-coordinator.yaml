# Made by `make generate` from the Kustomize manifests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-coordinator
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
      - ''
      apiVersions:
      - '*'
      resources:
      - secrets
      - configmaps
      - serviceaccounts
      - persistentvolumeclaims
      - pods
      - services
      operations:
      - CREATE
      - UPDATE
      - DELETE
    - apiGroups:
      - apps
      apiVersions:
      - '*'
      resources:
      - deployments
      operations:
      - CREATE
      - UPDATE
      - DELETE
    - apiGroups:
      - autoscaling
      apiVersions:
      - '*'
      resources:
      - horizontalpodautoscalers
      operations:
      - CREATE
      - UPDATE
      - DELETE
    - apiGroups:
      - policy
      apiVersions:
      - '*'
      resources:
      - poddisruptionbudgets
      operations:
      - CREATE
      - UPDATE
      - DELETE
    - apiGroups:
      - batch
      apiVersions:
      - '*'
      resources:
      - jobs
      operations:
      - CREATE
      - UPDATE
      - DELETE
    - apiGroups:
      - networking.k8s.io
      apiVersions:
      - '*'
      resources:
      - networkpolicies
      operations:
      - CREATE
      - UPDATE
      - DELETE
  matchConditions:
  - name: by-the-coordinator
    expression: request.userInfo.username == "system:serviceaccount:hanse-system:hanse-coordinator"
  - name: outside-its-own-namespace
    expression: request.namespace != "hanse-system"
  variables:
  - name: ours
    expression: '(oldObject == null || oldObject.metadata.?labels[?"app.kubernetes.io/managed-by"].orValue("") ==
      "hanse") &&

      (object == null || object.metadata.?labels[?"app.kubernetes.io/managed-by"].orValue("") == "hanse")'
  - name: pod
    expression: object.spec.template.spec
  - name: containers
    expression: variables.pod.containers + variables.pod.?initContainers.orValue([])
  - name: haspods
    expression: object != null && request.resource.resource in ["jobs", "deployments"]
  validations:
  - expression: variables.ours
    message: the coordinator of Hanse writes only objects labelled app.kubernetes.io/managed-by=hanse
    reason: Forbidden
  - expression: '!request.namespace.startsWith("kube-")'
    message: the coordinator of Hanse writes nothing in the namespaces of Kubernetes itself
    reason: Forbidden
  - expression: request.resource.resource != "secrets" || object == null || object.type == "Opaque"
    message: the coordinator of Hanse makes Secrets of the type Opaque only
    reason: Forbidden
  - expression: '!variables.haspods ||

      (variables.pod.?serviceAccountName.orValue("") == "hanse-aggregator" &&

      !variables.pod.?automountServiceAccountToken.orValue(true))'
    message: Pods of the coordinator of Hanse run as hanse-aggregator and without a token
    reason: Forbidden
  - expression: '!variables.haspods || variables.pod.?volumes.orValue([]).all(volume,

      has(volume.configMap) || has(volume.emptyDir) || has(volume.persistentVolumeClaim) || has(volume.projected)
      ||

      has(volume.secret))'
    message: Pods of the coordinator of Hanse mount ConfigMaps, Secrets, PVCs and empty directories only
    reason: Forbidden
  - expression: '!variables.haspods ||

      (!variables.pod.?hostNetwork.orValue(false) && !variables.pod.?hostPID.orValue(false) &&

      !variables.pod.?hostIPC.orValue(false) && variables.containers.all(container,

      container.?ports.orValue([]).all(port, port.?hostPort.orValue(0) == 0)))'
    message: Pods of the coordinator of Hanse share neither network nor processes with their node
    reason: Forbidden
  - expression: '!variables.haspods || variables.containers.all(container,

      !container.?securityContext.?privileged.orValue(false) &&

      !container.?securityContext.?allowPrivilegeEscalation.orValue(true) &&

      container.?securityContext.?capabilities.?add.orValue([]).size() == 0 &&

      container.?securityContext.?runAsNonRoot.orValue(

      variables.pod.?securityContext.?runAsNonRoot.orValue(false)))'
    message: Pods of the coordinator of Hanse run without privileges and not as root
    reason: Forbidden
  - expression: 'request.resource.resource != "services" || object == null ||

      (object.spec.?type.orValue("ClusterIP") == "ClusterIP" && object.spec.?externalIPs.orValue([]).size() == 0)'
    message: Services of the coordinator of Hanse are for the inside of the cluster only
    reason: Forbidden
