# TLS is passed through to the door, which looks at the server name as ever. Edges dial the Gateway's address and ask for
# names of the trust domain (enrollment.…, coordinator.…, TRAINING.NAMESPACE.aggregator.…), so these are what is routed; an
# edge that joins asks for the address it was given as well, so that name belongs here too. With that name
# alone, edges wrap their connections in a second one, which costs some CPU time.
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata:
  name: hanse-door
  namespace: hanse-system
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: door
    app.kubernetes.io/part-of: hanse
spec:
  parentRefs:
    - name: public
      namespace: gateways
      sectionName: tls-passthrough
  hostnames:
    - "*.hanse.local"
    - hub.example.org
  rules:
    - backendRefs:
        - name: hanse-door
          port: 443
