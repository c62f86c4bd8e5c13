# Mounts a team's models read-only for an hour, so that you can copy them with `kubectl exec`. The image may
# lack cat and tar, so docs/guide/trainings.md reads a file with `python3 -m base64`.
apiVersion: v1
kind: Pod
metadata:
  name: model-reader
  namespace: cardiology
  # A service mesh's sidecar would keep the pod from finishing.
  labels:
    sidecar.istio.io/inject: "false"
    istio.io/dataplane-mode: none
  annotations:
    linkerd.io/inject: disabled
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: reader
      image: hanse/coordinator:0.14.0
      command: [python3, -c, import time; time.sleep(3600)]
      volumeMounts:
        - name: models
          mountPath: /models
          readOnly: true
      resources:
        requests:
          cpu: 10m
          memory: 32Mi
        limits:
          memory: 128Mi
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
  volumes:
    - name: models
      persistentVolumeClaim:
        claimName: hanse-models
        readOnly: true
