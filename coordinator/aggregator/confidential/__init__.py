"""The aggregator's part in an attested training (`federation.attestation`). Here the hub is not trusted.

- `confinement` checks the configuration, and keeps keys and updates in the guest's memory.
- `guest` answers challenges with the reports of `chip`, and enforces the gates' `knownMembers`.
"""
