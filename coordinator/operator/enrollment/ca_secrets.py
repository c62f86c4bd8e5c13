"""Converts the federation's CAs to their Secret and back. `hanse ca` and the hub share this format. Pure.

    tls.crt, tls.key, ca.crt    the CA, as cert-manager knows it
    rotation.json               the phase, its start, and the trainings for which it waits
    current.crt, current.key    a copy of the CA, which survives when another program overwrites the first
    next.crt, next.key          the successor
    bridge.crt                  its key, certified by the current CA

The first line keeps the old CA until it is retired. Every holder trusts that CA, and it verifies the
successor's certificates through the bridge. So that line has a CA that works in each phase.

Invariant: `read(written(secret, keyring)).keyring == keyring`, for times in whole seconds.
"""

from __future__ import annotations

import base64
import dataclasses
import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

import pydantic

from coordinator.operator.enrollment import ca_rotation, certificate_authority
from coordinator.operator.enrollment.certificate_authority import CertificateAuthority
from federation.api import meta
from federation.trust import certificates, keys

TYPE: Final = "kubernetes.io/tls"

_STATE, _BRIDGE = "rotation.json", "bridge.crt"
_SUPPLIED, _CURRENT, _NEXT = "tls", "current", "next"

OWN_KEYS: Final = (_STATE, _BRIDGE, "current.crt", "current.key", "next.crt", "next.key")
"""The keys of the Secret's data that only Hanse writes."""


class _State(pydantic.BaseModel):
    phase: ca_rotation.Phase = ca_rotation.Phase.STABLE
    since: pydantic.AwareDatetime | None = None
    trainings: tuple[str, ...] = ()


@dataclasses.dataclass(frozen=True, slots=True)
class Stored:
    """Holds the content of the CAs' Secret.

    supplied: the CA in tls.crt and tls.key. trainings: those whose aggregators are behind.
    """

    keyring: ca_rotation.Keyring
    supplied: CertificateAuthority
    trainings: tuple[str, ...] = ()


def read(data: Mapping[str, str], trust_domain: str) -> Stored:
    """Read a Secret's data. Raises: ValueError unless it has a CA for this trust domain."""
    supplied = _authority(data, _SUPPLIED, trust_domain)
    try:
        state = _State.model_validate_json(_decoded(data, _STATE) or b"{}")
    except pydantic.ValidationError as error:
        raise ValueError(f"its {_STATE} is damaged, or of a later version") from error
    current = _authority(data, _CURRENT, trust_domain) if f"{_CURRENT}.key" in data else supplied
    is_final = state.phase in (ca_rotation.Phase.STABLE, ca_rotation.Phase.REPLACING)
    successor = None if is_final else _authority(data, _NEXT, trust_domain)
    bridge = certificates.load(_decoded(data, _BRIDGE))[0] if successor and _BRIDGE in data else None
    keyring = ca_rotation.Keyring(current, state.phase, state.since, successor, bridge)
    if not keyring.has(supplied) and ca_rotation.is_older(supplied, current):
        keyring = ca_rotation.Keyring(supplied)  # it was restored over the Secret of another hub
    return Stored(keyring, supplied, state.trainings)


def written(
    secret: Mapping[str, Any],
    keyring: ca_rotation.Keyring,
    trainings: Sequence[str] = (),
    *,
    keeps_copy: bool,
) -> dict[str, Any]:
    """Return the Secret with this keyring. What already means the same is left as it is.

    keeps_copy: another program may overwrite the CA, so it is copied also between rotations.
    """
    data = {name: text for name, text in (secret.get("data") or {}).items() if name not in OWN_KEYS}
    files: dict[str, bytes] = {}
    is_supplied = _is_supplied(data, keyring.current)
    if not is_supplied and (keyring.successor is None or f"{_SUPPLIED}.key" not in data):
        files |= _files(_SUPPLIED, keyring.current) | {"ca.crt": keyring.current.certificate_pem}
    if keeps_copy or keyring.successor is not None:
        files |= _files(_CURRENT, keyring.current)
    if keyring.successor is not None:
        files |= _files(_NEXT, keyring.successor)
    if keyring.bridge is not None:
        files[_BRIDGE] = certificates.to_pem(keyring.bridge)
    if keyring.since is not None:
        state = {"phase": keyring.phase, "since": meta.timestamp(keyring.since), "trainings": list(trainings)}
        files[_STATE] = json.dumps(state).encode()
    encoded = {name: base64.b64encode(content).decode() for name, content in files.items()}
    return {"type": TYPE, **secret, "data": data | encoded}


def _is_supplied(data: Mapping[str, str], authority: CertificateAuthority) -> bool:
    try:
        return ca_rotation.is_same(_authority(data, _SUPPLIED, authority.trust_domain), authority)
    except ValueError:
        return False


def _files(stem: str, authority: CertificateAuthority) -> dict[str, bytes]:
    return {f"{stem}.crt": authority.certificate_pem, f"{stem}.key": keys.to_pem(authority.key)}


def _authority(data: Mapping[str, str], stem: str, trust_domain: str) -> CertificateAuthority:
    certificate = certificates.load(_decoded(data, f"{stem}.crt"))[0]
    return certificate_authority.load(certificate, keys.from_pem(_decoded(data, f"{stem}.key")), trust_domain)


def _decoded(data: Mapping[str, str], name: str) -> bytes:
    return base64.b64decode(data.get(name) or "")
