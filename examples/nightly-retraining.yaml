# A training, and a CronJob that starts its next run every night. Each run
# starts from the version that the ModelService in service.yaml has accepted.
# Without that service, remove --service from the CronJob's command.
#
# So that no run waits for a person, each owner's rule for this training says:
#   approval: Automatic
apiVersion: hanse.dev/v1alpha1
kind: FederatedTraining
metadata:
  name: hospitals
  namespace: cardiology
spec:
  app:
    source:
      configMap:
        name: hospitals-app
  dataset: heart-disease
  clusters:
    minimum: 3
  # Allow a new run after the previous one has finished.
  round:
    minimumFraction: "0.75"  # a night's run does not wait for a hospital that goes offline
  retrainPolicy: OnChange
  # Fail a run that hangs, so that the next night can replace it.
  activeDeadlineSeconds: 43200
  model:
    # Keep the last three versions, in addition to those in use.
    keepRounds: 3
---
# The CronJob may change only this training, and read only its service.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: retrainer
  namespace: cardiology
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: retrainer
  namespace: cardiology
rules:
  - apiGroups: [hanse.dev]
    resources: [federatedtrainings]
    resourceNames: [hospitals]
    verbs: [get, patch]
  - apiGroups: [hanse.dev]
    resources: [modelservices]
    resourceNames: [heart-risk]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: retrainer
  namespace: cardiology
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: retrainer
subjects:
  - kind: ServiceAccount
    name: retrainer
    namespace: cardiology
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: retrain-hospitals
  namespace: cardiology
spec:
  schedule: "0 2 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # The command is safe to repeat, because it skips a training that is running.
      backoffLimit: 2
      template:
        # A service mesh's sidecar would keep the Job from completing.
        metadata:
          labels:
            sidecar.istio.io/inject: "false"
            istio.io/dataplane-mode: none
          annotations:
            linkerd.io/inject: disabled
        spec:
          serviceAccountName: retrainer
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: retrain
              # Set this to the coordinator image in your registry.
              image: hanse/coordinator:0.14.0
              command:
                - hanse
                - trainings
                - retrain
                - $(NAMESPACE)/hospitals
                - --service=heart-risk
                # Without this flag, one failed run would stop the schedule.
                - --replace-failed
              env:
                - name: NAMESPACE
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.namespace
              resources:
                requests:
                  cpu: 10m
                  memory: 128Mi
                limits:
                  memory: 512Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
