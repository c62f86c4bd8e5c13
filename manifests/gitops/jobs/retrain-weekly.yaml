# Retrains each Sunday, from the version that the ModelService has accepted:
#   kubectl apply --server-side -f retrain-weekly.yaml
# The training needs spec.retrainPolicy: OnChange. Change its name and that of the service in the command and in the
# Role. Without a service, remove --service to start from the last completed model.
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
  # For every night, write "0 2 * * *".
  schedule: "0 2 * * 0"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # The command is safe to repeat, because it skips a training that is running.
      backoffLimit: 2
      template:
        metadata:
          # A service mesh's sidecar would keep the pod from finishing.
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
