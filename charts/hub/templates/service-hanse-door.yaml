# Made by `make generate` from the Kustomize manifests.
apiVersion: v1
kind: Service
metadata:
  name: hanse-door
  namespace: hanse-system
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: door
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
{{- with and .Values.door.annotations (pick .Values.door "annotations") }}{{ toYaml . | nindent 2 }}{{- end }}
spec:
  ipFamilyPolicy: PreferDualStack
  selector:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    hanse.dev/leader: 'true'
  ports:
  - name: door
    port: {{ .Values.door.port }}
    targetPort: door
{{- with pick .Values.door "nodePort" }}{{ toYaml . | nindent 4 }}{{- end }}
{{- with omit .Values.door "port" "nodePort" "annotations" }}{{ toYaml . | nindent 2 }}{{- end }}
