apiVersion: batch/v1
kind: Job
metadata: {name: cohort-export, namespace: hanse}
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 3600
  template:
    metadata:
      # A service mesh's sidecar would keep the pod from finishing.
      labels:
        app.kubernetes.io/name: cohort-export
        sidecar.istio.io/inject: "false"
        istio.io/dataplane-mode: none
      annotations:
        linkerd.io/inject: disabled
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      # The user of Hanse's clients. On OpenShift, remove the three numbers.
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      # While clients use a ReadWriteOnce PVC, only their node can mount it.
      affinity:
        podAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {claim.hanse.dev/cohort-data: ""}
      containers:
        - name: export
          image: postgres:17
          command: [sh, /export/export.sh, /export/cohort.sql, /data/cohort.csv]
          env:
            - {name: MINIMUM_ROWS, value: "100"}
            - {name: PGCONNECT_TIMEOUT, value: "30"}
          envFrom:
            - secretRef: {name: cohort-database}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: export, mountPath: /export, readOnly: true}
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: export
          configMap: {name: cohort-export}
        - name: data
          persistentVolumeClaim: {claimName: cohort-data}
        # ca.crt verifies the database server.
        - name: tls
          secret: {secretName: cohort-database-ca, optional: true}
