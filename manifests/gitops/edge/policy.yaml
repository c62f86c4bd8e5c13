apiVersion: hanse.dev/v1alpha1
kind: EdgePolicy
metadata:
  name: cardiology
  namespace: hanse
spec:
  rules:
    - name: cardiology-only
      effect: Allow
      trainings:
        - namespace: cardiology
          name: "*"
      datasets:
        - heart-disease
      # Let each run that git or a schedule starts begin without `hanse approve`.
      approval: Automatic
