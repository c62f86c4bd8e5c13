# Waits for a training and passes its model on, without a workflow engine:
#   kubectl apply -f wait-for-model.yaml
# Change TRAINING and TARGET. The Job fails if the training fails.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: training-watcher
  namespace: cardiology
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: training-watcher
  namespace: cardiology
rules:
  - apiGroups: [hanse.dev]
    resources: [federatedtrainings]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: training-watcher
  namespace: cardiology
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: training-watcher
subjects:
  - kind: ServiceAccount
    name: training-watcher
    namespace: cardiology
---
apiVersion: batch/v1
kind: Job
metadata:
  name: pass-model-on
  namespace: cardiology
spec:
  backoffLimit: 0
  template:
    metadata:
      # A service mesh's sidecar would keep the pod from finishing.
      labels:
        sidecar.istio.io/inject: "false"
        istio.io/dataplane-mode: none
      annotations:
        linkerd.io/inject: disabled
    spec:
      serviceAccountName: training-watcher
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        - name: wait
          image: hanse/coordinator:0.14.0
          command: [sh, -c, 'hanse watch "$TRAINING" --quiet --output json > /result/training.json']
          env:
            - name: TRAINING
              value: hospitals
          volumeMounts:
            - name: result
              mountPath: /result
            - name: tmp
              mountPath: /tmp
          resources: &resources
            requests:
              cpu: 10m
              memory: 64Mi
            limits:
              memory: 512Mi
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
      containers:
        - name: pass-on
          image: hanse/coordinator:0.14.0
          command:
            - python3
            - -c
            - |
              import json, os, pathlib, urllib.request
              model = json.loads(pathlib.Path("/result/training.json").read_text())["model"]
              claim, _, path = model["uri"].removeprefix("pvc://").partition("/")
              file = pathlib.Path("/models", path, "model.safetensors")
              with file.open("rb") as data:
                  length = {"Content-Length": str(file.stat().st_size)}
                  request = urllib.request.Request(os.environ["TARGET"], data, length, method="PUT")
                  urllib.request.urlopen(request).close()
              print(f"passed on: {file}, SHA-256 {model['sha256']}")
          env:
            - name: TARGET
              value: https://models.example/hospitals.safetensors
          volumeMounts:
            - name: result
              mountPath: /result
              readOnly: true
            - name: models
              mountPath: /models
              readOnly: true
          resources: *resources
          securityContext: *restricted
      volumes:
        - name: result
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        - name: models
          persistentVolumeClaim:
            claimName: hanse-models
            readOnly: true
