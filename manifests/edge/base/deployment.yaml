apiVersion: apps/v1
kind: Deployment
metadata:
  name: hanse-agent
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
spec:
  replicas: 1
  # Two agents with one identity would take the session from each other.
  strategy:
    type: Recreate
  revisionHistoryLimit: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: hanse
      app.kubernetes.io/component: agent
  template:
    metadata:
      labels:
        app.kubernetes.io/name: hanse
        app.kubernetes.io/component: agent
        app.kubernetes.io/part-of: hanse
        # Connections are encrypted end to end; a service mesh adds nothing.
        sidecar.istio.io/inject: "false"
        istio.io/dataplane-mode: none
      annotations:
        # The admission policy hanse-keep-agent compares it with the version of the resource definitions.
        hanse.dev/version: 0.14.0
        linkerd.io/inject: disabled
        kubectl.kubernetes.io/default-container: agent
    spec:
      serviceAccountName: hanse-agent
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      # With Kubernetes' own 300 s, the hub would give this edge up before another node runs its gate.
      tolerations:
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      # The image names its user by number, or the cluster assigns one (OpenShift).
      securityContext:
        runAsNonRoot: true
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: agent
          image: hanse/edge-agent
          args: [--config, /etc/hanse/config/config.json]
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            # Fetches datasets out of buckets, in pods of its own.
            - name: HANSE_AGENT_IMAGE
              value: hanse/edge-agent
            - name: HANSE_CLIENT_IMAGE
              value: hanse/client
            - name: HANSE_GATE_DIRECTORY
              value: /var/lib/hanse-gate
            - name: HANSE_READINESS_PORT
              value: "8445"
          # Nothing asks whether it lives: an agent in which something broke ends by itself, and one whose hub is away is well.
          # Ready means that a session with the hub is open: only then does the agent listen on this port.
          readinessProbe:
            tcpSocket: {port: 8445}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/hanse/config, readOnly: true}
            - {name: join, mountPath: /etc/hanse/join, readOnly: true}
            - {name: proxy, mountPath: /etc/hanse/proxy, readOnly: true}
            - {name: bandwidth, mountPath: /etc/hanse/bandwidth, readOnly: true}
            - {name: state, mountPath: /var/lib/hanse}
            - {name: tmp, mountPath: /tmp}
            - {name: gate, mountPath: /var/lib/hanse-gate}
        # The only way out for clients. It reads what apps send, so it has neither the agent's key nor its token.
        - name: gate
          image: hanse/edge-agent
          command: [python3, -P, -m, edge_agent.gate]
          args: [--config, /var/lib/hanse-gate/config.json, --wait]
          ports:
            - {name: gate, containerPort: 8444, protocol: TCP}
          # Some clusters require a probe for each container. Clients reach the gate even while the pod is not ready.
          readinessProbe:
            tcpSocket: {port: 8444}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: gate, mountPath: /var/lib/hanse-gate}
            - {name: gate-tmp, mountPath: /tmp}
            # Kubernetes gives no token to a container that mounts something here.
            - {name: no-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
        - name: config
          configMap:
            name: hanse-agent
        - name: join
          secret:
            secretName: hanse-join
            defaultMode: 0444
            # It may be deleted once the edge has joined: the token is good for one join.
            optional: true
        # The keys username and password, for an HTTP proxy that needs them.
        - name: proxy
          secret:
            secretName: hanse-proxy
            defaultMode: 0444
            optional: true
        # The keys upload and download, each with a limit such as 2Mbit. The pod reads them when it starts.
        - name: bandwidth
          configMap:
            name: hanse-bandwidth
            optional: true
        - name: state
          emptyDir: {sizeLimit: 1Gi}
        - name: tmp
          emptyDir: {sizeLimit: 256Mi}
        # The gate's settings and routes, which the agent writes. Where the cluster has storage, the agent adds the PVC
        # hanse-gate to both containers at /var/lib/hanse-gate/claim, unless you mount a volume there yourself.
        # If the PVC is lost, run `hanse join --apply`, or delete this Deployment and apply it again.
        - name: gate
          emptyDir: {sizeLimit: 10Gi}
        - name: gate-tmp
          emptyDir: {sizeLimit: 256Mi}
        - name: no-token
          emptyDir: {sizeLimit: 1Mi}
