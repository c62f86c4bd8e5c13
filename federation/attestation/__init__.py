"""Attested trainings: an aggregator proves to each gate on which hardware, image and settings it runs.

An AMD SEV-SNP chip signs three values of a virtual machine, the guest:

    MEASUREMENT   firmware, kernel and Kata agent; the owner lists them
    HOST_DATA     the hash of the agent's policy, which allows one image with one digest of settings
    REPORT_DATA   the gate's challenge, and the TLS key that the aggregator made inside the guest

Any program in a guest can choose REPORT_DATA, also a ServerApp. So the settings are in HOST_DATA.

- `snp` verifies a report against AMD's roots. `coco` reads the form that Confidential Containers give it.
- `guest_policy` builds the agent's policy, for the hub's pod and for the gate's comparison.
- `evidence` compares an aggregator's answer with what an owner demands. Start reading there.
"""
