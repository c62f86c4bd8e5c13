# Nothing in the namespace is reached, and nothing gets out, but what these and each client's own policy allow.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hanse-default-deny
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
# The agent dials this cluster's API server, whose address is not known here, so ports bound it; 16443 is MicroK8s'. The way to
# the hub's door comes with the invitation (hanse-agent-door), and with it DNS where the hub is given by name or is behind a proxy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hanse-agent
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: hanse
      app.kubernetes.io/component: agent
  policyTypes: [Ingress, Egress]
  egress:
    - ports:
        - {protocol: TCP, port: 443}
        - {protocol: TCP, port: 6443}
        - {protocol: TCP, port: 16443}
---
# Only clients reach the gate. Model servers, which also run apps, do not.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hanse-gate
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: gate
    app.kubernetes.io/part-of: hanse
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: hanse
      app.kubernetes.io/component: agent
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: hanse
              app.kubernetes.io/component: client
      ports:
        - {protocol: TCP, port: 8444}
---
# Under a bandwidth limit, the pod that fetches packages asks the agent for its turns. Otherwise nothing listens on this port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hanse-bandwidth
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: agent
    app.kubernetes.io/part-of: hanse
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: hanse
      app.kubernetes.io/component: agent
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: hanse
              app.kubernetes.io/component: packages
      ports:
        - {protocol: TCP, port: 8446}
