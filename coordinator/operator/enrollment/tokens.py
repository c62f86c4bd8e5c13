"""The rules for join tokens. A hub administrator gives one to an edge operator for one join with one key.
Pure.

A token has the format `hanse_<id>.<secret>`. The id identifies it in lists and logs. The secret has 32 random
bytes, of which the hub stores only a SHA-256 (a random secret needs no slow hash). Time and random bytes are
arguments. The caller stores records with compare-and-swap, so that two joins cannot both use a token.

The answer to a join may be lost, or the hub may end before it answers. So the same cluster may use its token
again with the same key while the token is valid, and proves each time that it has the private key. For any
other key the token counts as used.

    redeem, the cluster is stored, certify, the certificate is sent
    redeem, the join is denied, release

Invariant: in any sequence of redemptions of one record, each based on the record returned before, all
successful ones have the same cluster and the same key.
Invariant: a certified record never changes, so at most one key gets certificates for a token.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Final

from federation.wire import denials

PREFIX: Final = "hanse_"
ID_BYTES: Final = 5  # 8 characters; the store detects collisions
SECRET_BYTES: Final = 32

_TOKEN = re.compile(r"hanse_(?P<id>[a-z2-7]{8})\.(?P<secret>[A-Za-z0-9_-]{43})")


@dataclass(frozen=True, slots=True)
class Token:
    """A token as it is given to an edge. `text` is the whole token, and `repr` omits its secret."""

    token_id: str
    secret: str = field(repr=False)

    @property
    def text(self) -> str:
        """hanse_<id>.<secret>"""
        return f"{PREFIX}{self.token_id}.{self.secret}"


@dataclass(frozen=True, slots=True)
class TokenRecord:
    """The hub's record of a token.

    cluster: the only name that may join with it; empty for any.
    approves: the cluster is accepted without further approval.
    used_by: the cluster that joined with it; empty if it is unused.
    used_key_sha256: the public key of that join, in hexadecimal; empty if an earlier version recorded the
        use.
    is_certified: a certificate for that key was sent, or was about to be sent.
    """

    token_id: str
    secret_sha256: str = field(repr=False)
    expires_at: datetime
    cluster: str = ""
    approves: bool = False
    used_by: str = ""
    used_at: datetime | None = None
    used_key_sha256: str = ""
    is_certified: bool = False

    def is_use_of(self, record: TokenRecord) -> bool:
        return (self.used_by, self.used_key_sha256) == (record.used_by, record.used_key_sha256)


def create(
    random_bytes: bytes, *, expires_at: datetime, cluster: str = "", approves: bool
) -> tuple[Token, TokenRecord]:
    """Return a new token and its record, from ID_BYTES + SECRET_BYTES bytes of a cryptographic random source.

    Raises: ValueError for another number of bytes.
    """
    if len(random_bytes) != ID_BYTES + SECRET_BYTES:
        raise ValueError(f"want {ID_BYTES + SECRET_BYTES} random bytes, got {len(random_bytes)}")
    token_id = base64.b32encode(random_bytes[:ID_BYTES]).decode().lower()
    secret = base64.urlsafe_b64encode(random_bytes[ID_BYTES:]).decode().rstrip("=")
    record = TokenRecord(token_id, _digest(secret), expires_at, cluster, approves)
    return Token(token_id, secret), record


def parse(text: str) -> Token | denials.Denial:
    """Parse a presented token. Return Denial(TOKEN_MALFORMED) if it is invalid. Its id identifies
    the record.
    """
    match = _TOKEN.fullmatch(text)
    if match is None:
        return denials.denial(denials.Reason.TOKEN_MALFORMED)
    return Token(match["id"], match["secret"])


def redeem(
    record: TokenRecord | None, presented: Token, *, cluster: str, key_sha256: str, now: datetime
) -> TokenRecord | denials.Denial:
    """Use a token: return the record with its use, or a denial. Repeating the same use changes nothing.

    record: the record with the presented id; None if there is none.
    cluster: the name that wants to join.
    key_sha256: of its public key. The cluster has proved that it has the private key.

    A caller without the secret learns nothing: an unknown id and a wrong secret get the same denial in the
    same time. Only a caller with the secret learns that a token was used, has expired, or is for another
    name.
    """
    stored_digest = record.secret_sha256 if record is not None else _digest("")
    holds_secret = hmac.compare_digest(stored_digest, _digest(presented.secret))
    if record is None or not holds_secret or record.token_id != presented.token_id:
        return denials.denial(denials.Reason.TOKEN_UNKNOWN)
    use = replace(record, used_by=cluster, used_at=now, used_key_sha256=key_sha256)
    if record.used_at is not None and not record.is_use_of(use):
        return denials.denial(denials.Reason.TOKEN_USED, token_id=record.token_id)
    if now >= record.expires_at:
        return denials.denial(
            denials.Reason.TOKEN_EXPIRED, token_id=record.token_id, expired_at=record.expires_at.isoformat()
        )
    if record.cluster and record.cluster != cluster:
        return denials.denial(
            denials.Reason.TOKEN_FOR_OTHER_CLUSTER, token_id=record.token_id, cluster=cluster
        )
    return use if record.used_at is None else record


def certify(stored: TokenRecord | None, used: TokenRecord) -> TokenRecord | denials.Denial:
    """Confirm the use of a token before the certificate is sent. Return the record to store, or a denial.

    stored: the current record.
    used: the record that `redeem` returned. Since then the token may have been revoked, or given back and
        used by another cluster.
    """
    if stored is None:
        return denials.denial(denials.Reason.TOKEN_UNKNOWN)
    if not stored.is_use_of(used):
        return denials.denial(denials.Reason.TOKEN_USED, token_id=stored.token_id)
    return replace(stored, is_certified=True)


def release(stored: TokenRecord | None, used: TokenRecord) -> TokenRecord | None:
    """Make a token valid again after its join was denied. Return None if the record does not change."""
    if stored is None or not stored.is_use_of(used) or stored.is_certified:
        return None
    return replace(stored, used_by="", used_at=None, used_key_sha256="")


def _digest(secret: str) -> str:
    return hashlib.sha256(secret.encode()).hexdigest()
