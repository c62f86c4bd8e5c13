# Made by `make generate` from the Kustomize manifests.
apiVersion: v1
kind: Service
metadata:
  name: hanse-gate
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: gate
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
spec:
  selector:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
  ports:
  - name: gate
    protocol: TCP
    port: 8444
  publishNotReadyAddresses: true
