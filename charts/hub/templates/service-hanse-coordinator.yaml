# Made by `make generate` from the Kustomize manifests.
apiVersion: v1
kind: Service
metadata:
  name: hanse-coordinator
  namespace: hanse-system
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
spec:
  selector:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    hanse.dev/leader: 'true'
  ports:
  - name: control
    port: 8442
    targetPort: control
