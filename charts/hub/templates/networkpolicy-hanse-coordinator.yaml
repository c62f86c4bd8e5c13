# Made by `make generate` from the Kustomize manifests.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hanse-coordinator
  namespace: hanse-system
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/part-of: hanse
{{- with .Values.commonLabels }}{{ toYaml . | nindent 4 }}{{- end }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: hanse
      app.kubernetes.io/component: coordinator
  policyTypes:
  - Ingress
  - Egress
  ingress:
  - ports:
    - protocol: TCP
      port: 8443
  - from:
    - namespaceSelector: {}
      podSelector:
        matchLabels:
          app.kubernetes.io/component: aggregator
          app.kubernetes.io/managed-by: hanse
    ports:
    - protocol: TCP
      port: 8442
  egress:
  - ports:
    - protocol: TCP
      port: 443
    - protocol: TCP
      port: 6443
    - protocol: TCP
      port: 16443
  - ports:
    - protocol: UDP
      port: 53
    - protocol: TCP
      port: 53
  - to:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: openshift-dns
    ports:
    - protocol: UDP
      port: 5353
    - protocol: TCP
      port: 5353
  - to:
    - namespaceSelector: {}
      podSelector:
        matchLabels:
          app.kubernetes.io/component: aggregator
          app.kubernetes.io/managed-by: hanse
    ports:
    - protocol: TCP
      port: 7443
