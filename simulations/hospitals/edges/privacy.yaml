# `hanse simulate --private` makes this the spec.privacy of each hospital's EdgeDataset.
unit: Record # each patient has one row; otherwise name their column with recordKey
parts: 30
epsilon: "3"
delta: "1e-5"
metrics:
  - name: accuracy
# Only for a simulation. By default the gate replies at a fixed time, so that a slow app reveals nothing.
replyTime: WhenReady
turnSeconds: 300
