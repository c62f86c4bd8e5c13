"""Converts a join token's record to a Secret and back. `hanse token create` and the hub share this format.

The Secret contains the SHA-256 of the token's secret, never the token. Its name contains the token's id, so
that the hub finds it without a list.

    kind: Secret
    type: hanse.dev/join-token
    metadata: {name: hanse-join-token-abcdefgh, labels: {hanse.dev/join-token: abcdefgh}}
    data: {token-id, token-secret-sha256, expires-at, cluster, approves,
           used-by, used-at, used-key-sha256, certified}

Invariant: `record_of(secret_of(record, namespace)) == record`, for times in whole seconds.
"""

from __future__ import annotations

import base64
import binascii
import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final

from coordinator.operator.enrollment import tokens
from federation.api import meta

LABEL: Final = "hanse.dev/join-token"
"""The label of every join token's Secret. Its value is the token's id, and its key selects all tokens."""

CA_HASH: Final = "hanse.dev/ca-hash"
"""An annotation with the CA's hash that was handed out with the token. Releases up to 0.2.0 set none."""

TYPE: Final = "hanse.dev/join-token"
NAME_PREFIX: Final = "hanse-join-token-"

_ID = re.compile(r"[a-z2-7]{8}")
_SHA256 = re.compile(r"[0-9a-f]{64}")
_FLAGS: Final = {"true": True, "false": False}


class InvalidTokenSecret(ValueError):
    """A Secret does not contain a valid join token. The text says what is wrong."""


def name_of(token_id: str) -> str:
    return NAME_PREFIX + token_id


def secret_of(record: tokens.TokenRecord, namespace: str, ca_hash: str = "") -> dict[str, Any]:
    """Return the Secret for a record, to be created in the hub's namespace."""
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": TYPE,
        "metadata": {
            "name": name_of(record.token_id),
            "namespace": namespace,
            "labels": {LABEL: record.token_id},
            **({"annotations": {CA_HASH: ca_hash}} if ca_hash else {}),
        },
        "data": data_of(record),
    }


def data_of(record: tokens.TokenRecord) -> dict[str, str]:
    """Return the data of a record's Secret in base64, without empty values."""
    values = {
        "token-id": record.token_id,
        "token-secret-sha256": record.secret_sha256,
        "expires-at": meta.timestamp(record.expires_at),
        "cluster": record.cluster,
        "approves": "true" if record.approves else "false",
        "used-by": record.used_by,
        "used-at": "" if record.used_at is None else meta.timestamp(record.used_at),
        "used-key-sha256": record.used_key_sha256,
        "certified": "true" if record.is_certified else "",
    }
    return {key: base64.b64encode(value.encode()).decode() for key, value in values.items() if value}


def record_of(secret: Mapping[str, Any]) -> tokens.TokenRecord:
    """Return the record in a Secret from the API server. Raises: InvalidTokenSecret."""
    name = str((secret.get("metadata") or {}).get("name", ""))
    values = {key: _decoded(name, key, text) for key, text in (secret.get("data") or {}).items()}
    token_id = values.get("token-id", "")
    if not _ID.fullmatch(token_id) or name != name_of(token_id):
        raise InvalidTokenSecret(f"Secret {name}: its name is not that of its token-id {token_id[:40]!r}")
    digest = values.get("token-secret-sha256", "")
    if not _SHA256.fullmatch(digest):
        raise InvalidTokenSecret(f"Secret {name}: token-secret-sha256 is not a SHA-256 in hexadecimal")
    used_at = _read(name, "used-at", values["used-at"]) if values.get("used-at") else None
    return tokens.TokenRecord(
        token_id,
        digest,
        _read(name, "expires-at", values.get("expires-at", "")),
        values.get("cluster", ""),
        _flag(name, "approves", values),
        values.get("used-by", ""),
        used_at,
        values.get("used-key-sha256", ""),
        _flag(name, "certified", values),
    )


def _flag(name: str, key: str, values: Mapping[str, str]) -> bool:
    flag = _FLAGS.get(values.get(key, "false"))
    if flag is None:
        raise InvalidTokenSecret(f"Secret {name}: {key} is neither true nor false")
    return flag


def _decoded(name: str, key: str, text: object) -> str:
    try:
        return base64.b64decode(str(text), validate=True).decode()
    except (binascii.Error, UnicodeDecodeError) as error:
        raise InvalidTokenSecret(f"Secret {name}: {key} is not text in base64") from error


def _read(name: str, key: str, text: str) -> datetime:
    try:
        moment = datetime.fromisoformat(text)
    except ValueError as error:
        raise InvalidTokenSecret(
            f"Secret {name}: {key} is not a time such as 2026-01-31T12:00:00Z"
        ) from error
    if moment.tzinfo is None:
        raise InvalidTokenSecret(f"Secret {name}: {key} has no time zone; write it in UTC with a Z")
    return moment.astimezone(UTC)
