# RBAC cannot say "only its own". This can: in the namespaces of trainings the coordinator may write and delete only
# what carries its label, so that it can neither change nor, by a patch that changes nothing, read anybody's Secret.
# Who is the coordinator is said by its namespace and name, three times below. They are fixed: no overlay's `namespace:`
# or `namePrefix:` reaches into these expressions, and a coordinator in another namespace,
# or with another account, refuses to start.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-coordinator
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        resources: [secrets, configmaps, serviceaccounts, persistentvolumeclaims, pods, services]
        operations: [CREATE, UPDATE, DELETE]
      - apiGroups: [apps]
        apiVersions: ["*"]
        resources: [deployments]
        operations: [CREATE, UPDATE, DELETE]
      - apiGroups: [autoscaling]
        apiVersions: ["*"]
        resources: [horizontalpodautoscalers]
        operations: [CREATE, UPDATE, DELETE]
      - apiGroups: [policy]
        apiVersions: ["*"]
        resources: [poddisruptionbudgets]
        operations: [CREATE, UPDATE, DELETE]
      - apiGroups: [batch]
        apiVersions: ["*"]
        resources: [jobs]
        operations: [CREATE, UPDATE, DELETE]
      - apiGroups: [networking.k8s.io]
        apiVersions: ["*"]
        resources: [networkpolicies]
        operations: [CREATE, UPDATE, DELETE]
  matchConditions:
    - name: by-the-coordinator
      expression: request.userInfo.username == "system:serviceaccount:hanse-system:hanse-coordinator"
    - name: outside-its-own-namespace
      expression: request.namespace != "hanse-system"
  variables:
    - name: ours
      expression: |-
        (oldObject == null || oldObject.metadata.?labels[?"app.kubernetes.io/managed-by"].orValue("") == "hanse") &&
        (object == null || object.metadata.?labels[?"app.kubernetes.io/managed-by"].orValue("") == "hanse")
    # Of Jobs and Deployments only; what nothing asks for is not evaluated.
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
    # Another type has Kubernetes write an account's token into it.
    - expression: request.resource.resource != "secrets" || object == null || object.type == "Opaque"
      message: the coordinator of Hanse makes Secrets of the type Opaque only
      reason: Forbidden
    - expression: |-
        !variables.haspods ||
        (variables.pod.?serviceAccountName.orValue("") == "hanse-aggregator" &&
        !variables.pod.?automountServiceAccountToken.orValue(true))
      message: Pods of the coordinator of Hanse run as hanse-aggregator and without a token
      reason: Forbidden
    # The rest keeps it from the nodes, also in a namespace without Pod Security.
    - expression: |-
        !variables.haspods || variables.pod.?volumes.orValue([]).all(volume,
        has(volume.configMap) || has(volume.emptyDir) || has(volume.persistentVolumeClaim) || has(volume.projected) ||
        has(volume.secret))
      message: Pods of the coordinator of Hanse mount ConfigMaps, Secrets, PVCs and empty directories only
      reason: Forbidden
    - expression: |-
        !variables.haspods ||
        (!variables.pod.?hostNetwork.orValue(false) && !variables.pod.?hostPID.orValue(false) &&
        !variables.pod.?hostIPC.orValue(false) && variables.containers.all(container,
        container.?ports.orValue([]).all(port, port.?hostPort.orValue(0) == 0)))
      message: Pods of the coordinator of Hanse share neither network nor processes with their node
      reason: Forbidden
    - expression: |-
        !variables.haspods || variables.containers.all(container,
        !container.?securityContext.?privileged.orValue(false) &&
        !container.?securityContext.?allowPrivilegeEscalation.orValue(true) &&
        container.?securityContext.?capabilities.?add.orValue([]).size() == 0 &&
        container.?securityContext.?runAsNonRoot.orValue(
        variables.pod.?securityContext.?runAsNonRoot.orValue(false)))
      message: Pods of the coordinator of Hanse run without privileges and not as root
      reason: Forbidden
    # Such a Service could take the traffic for an address that is not the cluster's.
    - expression: |-
        request.resource.resource != "services" || object == null ||
        (object.spec.?type.orValue("ClusterIP") == "ClusterIP" && object.spec.?externalIPs.orValue([]).size() == 0)
      message: Services of the coordinator of Hanse are for the inside of the cluster only
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-coordinator
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-coordinator
  validationActions: [Deny]
---
# Aggregators are told by their label, in all namespaces. Whoever may create Jobs in one namespace must not be able to
# pass his own off as the aggregator of another's training.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-aggregators
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [batch]
        apiVersions: ["*"]
        resources: [jobs]
        operations: [CREATE, UPDATE]
  matchConditions:
    - name: not-by-the-coordinator
      expression: request.userInfo.username != "system:serviceaccount:hanse-system:hanse-coordinator"
    - name: not-by-an-administrator
      expression: '!("system:masters" in request.userInfo.?groups.orValue([]))'
    - name: labelled-as-the-coordinators
      expression: object.metadata.?labels[?"hanse.dev/runtime"].orValue("") == "coordinator"
  validations:
    - expression: oldObject != null && oldObject.metadata.?labels[?"hanse.dev/runtime"].orValue("") == "coordinator"
      message: only the coordinator of Hanse labels Jobs hanse.dev/runtime=coordinator
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-aggregators
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-aggregators
  validationActions: [Deny]
---
# What federation/api/training.py says of updates and a CRD cannot hold, since CEL there does not see maps of scalars.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-trainings
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [hanse.dev]
        apiVersions: ["*"]
        resources: [federatedtrainings]
        operations: [UPDATE]
  validations:
    - expression: |-
        (has(oldObject.status) && has(oldObject.status.completedAt) && has(oldObject.spec.retrainPolicy) &&
        oldObject.spec.retrainPolicy == 'OnChange') || !has(object.spec.strategy) || !has(oldObject.spec.strategy) ||
        (has(object.spec.strategy.parameters) == has(oldObject.spec.strategy.parameters) &&
        (!has(object.spec.strategy.parameters) ||
        object.spec.strategy.parameters == oldObject.spec.strategy.parameters))
      message: parameters cannot change after creation; create another FederatedTraining instead
      reason: Invalid
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-trainings
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-trainings
  validationActions: [Deny]
---
# `kubectl apply` prints this at once. The training is accepted, and waits until it names an app that the hub can read.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-app-paths
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [hanse.dev]
        apiVersions: ["*"]
        resources: [federatedtrainings]
        operations: [CREATE, UPDATE]
  validations:
    - expression: "!has(object.spec.app.source.path)"
      message: >-
        a hub cannot read the files of spec.app.source.path, so this training waits. Delete it, and run hanse apply
        with its manifest, which packs them. Or put the file of flwr build into a ConfigMap as app.fab, and name
        that in spec.app.source.configMap
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-app-paths
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-app-paths
  validationActions: [Warn]
---
# Edges learn a training's creator from an annotation. A user can write only their own name there, and cannot change what
# runs under another name. Whoever may write the status of trainings speaks for the hub anyway, and may write any name:
# the coordinator does so for the evaluation of a model, and `hanse import` for a restored training.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-creators
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [hanse.dev]
        apiVersions: ["*"]
        resources: [federatedtrainings]
        operations: [CREATE, UPDATE]
  matchConditions:
    - name: names-another-user
      expression: '!(object.metadata.?annotations[?"hanse.dev/creator"].orValue("") in ["", request.userInfo.username])'
  variables:
    - name: creator
      expression: object.metadata.annotations["hanse.dev/creator"]
    - name: kept
      expression: oldObject != null && oldObject.metadata.?annotations[?"hanse.dev/creator"].orValue("") == variables.creator
    - name: hub
      expression: |-
        authorizer.group("hanse.dev").resource("federatedtrainings").subresource("status")
        .namespace(request.namespace).check("patch").allowed()
  validations:
    - expression: variables.kept || variables.hub
      message: the annotation hanse.dev/creator can name only you; set it to the name from kubectl auth whoami, or remove it
      reason: Forbidden
    - expression: |-
        !variables.kept ||
        (object.spec.app == oldObject.spec.app && object.spec.dataset == oldObject.spec.dataset &&
        object.spec.?client.?image.orValue("") == oldObject.spec.?client.?image.orValue("") &&
        object.spec.?server.?image.orValue("") == oldObject.spec.?server.?image.orValue("") &&
        object.spec.?purpose.orValue("") == oldObject.spec.?purpose.orValue("")) ||
        variables.hub
      message: >-
        only its creator changes the app, images, dataset or purpose of a training; also set the annotation
        hanse.dev/creator to your own name, as hanse apply does
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-creators
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-creators
  validationActions: [Deny]
---
# The record of a served version names its training's creator, and the coordinator passes that name on to edges.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-model-versions
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: hanse
        app.kubernetes.io/component: model-version
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        resources: [configmaps]
        operations: [CREATE, UPDATE]
  validations:
    - expression: |-
        authorizer.group("hanse.dev").resource("federatedtrainings").subresource("status")
        .namespace(request.namespace).check("patch").allowed()
      message: only the hub writes the record of a model's version; train again to get another version
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-model-versions
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-model-versions
  validationActions: [Deny]
---
# Deleting a team's namespace would delete its PVC with all models. `hanse teams create` sets the label.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-teams
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchLabels:
        hanse.dev/team: "true"
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        resources: [namespaces]
        operations: [DELETE]
  validations:
    - expression: "false"
      messageExpression: >-
        "this would delete all models of the team; fetch those that you need, then allow it with: kubectl label namespace "
        + oldObject.metadata.name + " hanse.dev/team-"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-keep-teams
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-keep-teams
  validationActions: [Deny]
---
# The PVC of a namespace's models and journals is deleted only with its namespace, or on purpose.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-models
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  matchConstraints:
    # Without resourceNames, which a request for several PVCs would pass.
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        resources: [persistentvolumeclaims]
        operations: [DELETE]
  validations:
    # A PVC that never had a volume holds nothing.
    - expression: |-
        oldObject.metadata.name != "hanse-models" || oldObject.spec.?volumeName.orValue("") == "" ||
        oldObject.metadata.?annotations[?"hanse.dev/may-delete"].orValue("") == "true" ||
        namespaceObject.?status.?phase.orValue("") == "Terminating"
      messageExpression: >-
        "this would delete all models and journals of the namespace; fetch the models that you need, then allow it with: kubectl -n "
        + oldObject.metadata.namespace + " annotate pvc hanse-models hanse.dev/may-delete=true"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-keep-models
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-keep-models
  validationActions: [Deny]
---
# A training's journal is deleted with it, and can be the only copy of its finished rounds. The variables repeat
# `must_keep_journal` of coordinator/models/last_copy.py. A finalizer could not keep the rounds of a failed training,
# and would block every deletion while the coordinator does not run.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-rounds
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [hanse.dev]
        apiVersions: ["*"]
        resources: [federatedtrainings]
        operations: [DELETE]
  matchConditions:
    # Hanse passes the uid of the training that it has checked or asked the user about, and so does the garbage
    # collector. kubectl and GitOps tools delete by name.
    - name: only-by-name
      expression: request.?options.?preconditions.?uid.orValue("") == ""
    - name: not-allowed
      expression: oldObject.metadata.?annotations[?"hanse.dev/may-delete"].orValue("") != "true"
  variables:
    - name: current
      expression: oldObject.?status.?round.?current.orValue(0)
    - name: phase
      expression: oldObject.?status.?phase.orValue("")
    - name: ended
      expression: variables.phase in ["Completed", "Failed", "Stopped"]
    - name: retriable
      expression: |-
        variables.phase == "Failed" && has(oldObject.status.retry) && !oldObject.spec.?stop.orValue(false) &&
        !oldObject.status.?conditions.orValue([]).exists(entry,
        entry.type == "Failed" && entry.?reason.orValue("") == "JournalGone")
    - name: earlier
      expression: has(oldObject.status.earlierModel) && oldObject.status.earlierModel == oldObject.status.model
    # The last round of the current run for which a model is stored.
    - name: stored
      expression: |-
        !variables.ended || !has(oldObject.status.model) ||
        (has(oldObject.status.run) && (variables.earlier || oldObject.status.model.round > variables.current)) ? 0 :
        oldObject.spec.?model.?keep.hasValue() && !variables.earlier ? variables.current :
        oldObject.status.model.round
  validations:
    - expression: |-
        (variables.ended && !variables.retriable) || variables.stored >= variables.current - 1 ||
        namespaceObject.?status.?phase.orValue("") == "Terminating"
      messageExpression: >-
        "this would delete finished rounds that no stored model has. To keep them, run `hanse trainings "
        + (variables.ended ? "retry " : "stop ") + oldObject.metadata.namespace + "/" + oldObject.metadata.name
        + "` and wait until the training has ended. To discard them, allow it with: kubectl -n "
        + oldObject.metadata.namespace + " annotate ft " + oldObject.metadata.name + " hanse.dev/may-delete=true"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-keep-rounds
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-keep-rounds
  validationActions: [Deny]
---
# While the coordinator is installed, nobody deletes its namespace or definitions: all trainings would go with them.
# Flux and Argo CD delete what an overlay no longer has. Argo CD applies this
# policy before it deletes anything (sync-wave), as Flux always does.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hanse-keep-hub
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        resources: [namespaces]
        resourceNames: [hanse-system]
        operations: [DELETE]
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: ["*"]
        resources: [customresourcedefinitions]
        resourceNames: [federatedtrainings.hanse.dev, edgeclusters.hanse.dev, modelservices.hanse.dev]
        operations: [DELETE]
  validations:
    - expression: "false"
      message: this would delete all trainings and members; first remove the coordinator with kubectl delete -k OVERLAY
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hanse-keep-hub
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
spec:
  policyName: hanse-keep-hub
  validationActions: [Deny]
