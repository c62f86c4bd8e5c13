# Made by `make generate` from the Kustomize manifests.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hanse-agent
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
spec:
  replicas: 1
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
        sidecar.istio.io/inject: 'false'
        istio.io/dataplane-mode: none
{{- with merge (dict) (or .Values.podLabels dict) (or .Values.commonLabels dict) (dig "labels" dict (or .Values.podDefaults dict)) }}{{ toYaml . | nindent 8 }}{{- end }}
      annotations:
        hanse.dev/version: 0.14.0
        linkerd.io/inject: disabled
        kubectl.kubernetes.io/default-container: agent
{{- with merge (dict) (or .Values.podAnnotations dict) (dig "annotations" dict (or .Values.podDefaults dict)) }}{{ toYaml . | nindent 8 }}{{- end }}
{{- with and .Values.bandwidth (dict "hanse.dev/bandwidth" (toJson .Values.bandwidth)) }}{{ toYaml . | nindent 8 }}{{- end }}
    spec:
      serviceAccountName: hanse-agent
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      tolerations: {{ concat (dig "tolerations" list (or .Values.pod dict)) (fromJsonArray `[{"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 30}, {"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 30}]`) | toJson }}
      securityContext:
        runAsNonRoot: true
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
{{- with pick (or .Values.podDefaults dict) "seLinuxOptions" }}{{ toYaml . | nindent 8 }}{{- end }}
      containers:
      - name: agent
        image: "{{ .Values.registry }}/edge-agent:{{ .Values.tag | default .Chart.AppVersion }}"
        args:
        - --config
        - /etc/hanse/config/config.json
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
        - name: HANSE_AGENT_IMAGE
          value: "{{ .Values.registry }}/edge-agent:{{ .Values.tag | default .Chart.AppVersion }}"
        - name: HANSE_CLIENT_IMAGE
          value: "{{ .Values.registry }}/client:{{ .Values.tag | default .Chart.AppVersion }}"
        - name: HANSE_GATE_DIRECTORY
          value: /var/lib/hanse-gate
        - name: HANSE_READINESS_PORT
          value: '8445'
        readinessProbe:
          tcpSocket:
            port: 8445
          periodSeconds: 5
          timeoutSeconds: 5
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        resources: {{ index (or .Values.resources dict) "agent" | toJson }}
        volumeMounts:
        - name: config
          mountPath: /etc/hanse/config
          readOnly: true
        - name: join
          mountPath: /etc/hanse/join
          readOnly: true
        - name: proxy
          mountPath: /etc/hanse/proxy
          readOnly: true
        - name: bandwidth
          mountPath: /etc/hanse/bandwidth
          readOnly: true
        - name: state
          mountPath: /var/lib/hanse
        - name: tmp
          mountPath: /tmp
        - name: gate
          mountPath: /var/lib/hanse-gate
      - name: gate
        image: "{{ .Values.registry }}/edge-agent:{{ .Values.tag | default .Chart.AppVersion }}"
        command:
        - python3
        - -P
        - -m
        - edge_agent.gate
        args:
        - --config
        - /var/lib/hanse-gate/config.json
        - --wait
        ports:
        - name: gate
          containerPort: 8444
          protocol: TCP
        readinessProbe:
          tcpSocket:
            port: 8444
          periodSeconds: 5
          timeoutSeconds: 5
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        resources: {{ index (or .Values.resources dict) "gate" | toJson }}
        volumeMounts:
        - name: gate
          mountPath: /var/lib/hanse-gate
        - name: gate-tmp
          mountPath: /tmp
        - name: no-token
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
      volumes:
      - name: config
        configMap:
          name: hanse-agent
      - name: join
        secret:
          secretName: hanse-join
          defaultMode: 292
          optional: true
      - name: proxy
        secret:
          secretName: hanse-proxy
          defaultMode: 292
          optional: true
      - name: bandwidth
        configMap:
          name: hanse-bandwidth
          optional: true
      - name: state
        emptyDir:
          sizeLimit: 1Gi
      - name: tmp
        emptyDir:
          sizeLimit: 256Mi
      - name: gate
        emptyDir:
          sizeLimit: 10Gi
      - name: gate-tmp
        emptyDir:
          sizeLimit: 256Mi
      - name: no-token
        emptyDir:
          sizeLimit: 1Mi
{{- with omit (or .Values.pod dict) "tolerations" }}{{ toYaml . | nindent 6 }}{{- end }}
