# Lets one team train on one dataset, after you have approved each app. Apply
# this on an edge. It does not filter what an approved app sends to the hub; for
# that, add an egress policy (`release`) to the rule.
apiVersion: hanse.dev/v1alpha1
kind: EdgePolicy
metadata:
  name: owner
  namespace: hanse
spec:
  rules:
    - name: cardiology-with-approval
      # The team's namespace on the hub.
      trainings:
        - namespace: cardiology
          name: "*"
      # The spec.name of your EdgeDataset.
      datasets:
        - heart-disease
      # The most that a client may use.
      limits:
        cpu: "2"
        memory: 4Gi
      # The default: nothing runs until you approve it with `hanse approve`.
      approval: Manual
