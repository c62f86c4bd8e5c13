# Clients keep this address while the agent's pod, which contains the gate, is replaced.
apiVersion: v1
kind: Service
metadata:
  name: hanse-gate
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: gate
    app.kubernetes.io/part-of: hanse
spec:
  selector:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
  ports:
    - {name: gate, protocol: TCP, port: 8444}
  # Trainings continue while the agent has no session with the hub.
  publishNotReadyAddresses: true
