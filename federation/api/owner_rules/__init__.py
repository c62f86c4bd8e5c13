"""The parts of EdgePolicy and EdgeDataset with which an owner decides what runs and what leaves.

`release` is the egress policy, `dataset_privacy` a private dataset, and `approvals` an owner's verdict.
`edge_agent.policy` applies them.
"""
