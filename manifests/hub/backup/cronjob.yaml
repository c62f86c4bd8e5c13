# You create the PVC hanse-exports and the Secret hanse-backup yourself, so that removing this keeps the exports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hanse-backup
  namespace: hanse-system
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: backup
    app.kubernetes.io/part-of: hanse
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: hanse
      app.kubernetes.io/component: backup
  policyTypes: [Ingress, Egress]
  egress:
    # the API server, as for the coordinator
    - ports:
        - {protocol: TCP, port: 443}
        - {protocol: TCP, port: 6443}
        - {protocol: TCP, port: 16443}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: hanse-backup
  namespace: hanse-system
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: backup
    app.kubernetes.io/part-of: hanse
spec:
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 1800
      template:
        metadata:
          labels:
            app.kubernetes.io/name: hanse
            app.kubernetes.io/component: backup
            app.kubernetes.io/part-of: hanse
            sidecar.istio.io/inject: "false"
            istio.io/dataplane-mode: none
          annotations:
            linkerd.io/inject: disabled
        spec:
          serviceAccountName: hanse-backup
          automountServiceAccountToken: true
          enableServiceLinks: false
          restartPolicy: Never
          # On OpenShift, remove fsGroup: the cluster assigns one.
          securityContext:
            runAsNonRoot: true
            fsGroup: 65532
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: export
              image: hanse/coordinator
              # It deletes all but the newest 48 exports, and only after a new one is complete.
              command:
                - python3
                - -c
                - |
                  import pathlib, subprocess, sys, time
                  file = time.strftime("/exports/hub-%Y%m%d-%H%M%S.hanse", time.gmtime())
                  if status := subprocess.call(["hanse", "export", file, "--passphrase-file", "/secret/passphrase"]):
                      sys.exit(status)
                  for older in sorted(pathlib.Path("/exports").glob("hub-????????-??????.hanse"))[:-48]:
                      print("deleting", older)
                      older.unlink()
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              resources:
                requests: {cpu: 50m, memory: 256Mi}
                limits: {memory: 2Gi}
              volumeMounts:
                - {name: exports, mountPath: /exports}
                - {name: passphrase, mountPath: /secret, readOnly: true}
                - {name: tmp, mountPath: /tmp}
          volumes:
            - name: exports
              persistentVolumeClaim:
                claimName: hanse-exports
            - name: passphrase
              secret:
                secretName: hanse-backup
                defaultMode: 0440
            - name: tmp
              emptyDir: {sizeLimit: 64Mi}
