"""The file of `hanse export`: a header line, a salt, a nonce, and gzipped JSON under AES-256-GCM.

The key is from scrypt (RFC 7914). All of it is encrypted, not only the CA: a token's hash that was added
to the file would let a stranger join the next hub.
"""

from __future__ import annotations

import gzip
import secrets
import unicodedata
import zlib
from pathlib import Path
from typing import Any

import pydantic
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import aead
from cryptography.hazmat.primitives.kdf import scrypt

from hanse.common.session.errors import Refused

MAXIMUM_BYTES = 2**30
"""The limit for the file, and for its unpacked content."""

_MAXIMUM_RATIO, _SPARE_BYTES = 256, 2**20
"""Content may have this many times its packed length, and these bytes. `seal` packs even zeros less."""

_NAME = b"hanse-export "
_HEADER = _NAME + b"1\n"
_SALT_BYTES, _NONCE_BYTES = 16, 12


class Archive(pydantic.BaseModel):
    """A hub's state.

    settings: its config.json. authority: the data of its CA's Secret.
    objects: as the API server had them, with uid and status. Owners precede what they own.
    """

    version: str
    settings: dict[str, Any]
    authority: dict[str, str] = pydantic.Field(repr=False)
    objects: list[dict[str, Any]]

    def of_kind(self, kind: str) -> list[dict[str, Any]]:
        return [resource for resource in self.objects if resource["kind"] == kind]


def seal(archive: Archive, passphrase: str) -> bytes:
    """Return the encrypted file of an archive. Raises: Refused if it is too large."""
    text = archive.model_dump_json().encode()
    if len(text) > MAXIMUM_BYTES:
        raise Refused("the hub has more than 1 GiB of objects; delete finished trainings first")
    salt, nonce = secrets.token_bytes(_SALT_BYTES), secrets.token_bytes(_NONCE_BYTES)
    return _HEADER + salt + nonce + _cipher(passphrase, salt).encrypt(nonce, gzip.compress(text, 3), _HEADER)


def read(file: Path) -> bytes:
    """Return what follows the header. Raises: Refused, OSError."""
    with file.open("rb") as stream:
        header = stream.read(len(_HEADER))
        if not header.startswith(_NAME) or file.stat().st_size > MAXIMUM_BYTES:
            raise Refused(f"{file} is not a file of `hanse export`, which has at most 1 GiB")
        if header != _HEADER:
            raise Refused(
                f"{file} is of a newer version, or was copied as text; upgrade Hanse, or copy it again"
            )
        return stream.read(MAXIMUM_BYTES)


def unseal(body: bytes, passphrase: str) -> Archive:
    """Decrypt the result of `read`. Raises: Refused."""
    start = _SALT_BYTES + _NONCE_BYTES
    try:
        packed = _cipher(passphrase, body[:_SALT_BYTES]).decrypt(
            body[_SALT_BYTES:start], body[start:], _HEADER
        )
    except (InvalidTag, ValueError):
        raise Refused("the passphrase is wrong, or the file is damaged; nothing was changed") from None
    return unpack(packed)


def unpack(packed: bytes) -> Archive:
    """Read the decrypted content. Raises: Refused."""
    limit_bytes = min(MAXIMUM_BYTES, _SPARE_BYTES + _MAXIMUM_RATIO * len(packed))
    decompressor = zlib.decompressobj(16 + zlib.MAX_WBITS)  # adding 16 selects the format of gzip
    try:
        text = decompressor.decompress(packed, limit_bytes)
        if not decompressor.eof:
            raise not_exported(f"its content is cut off, or has more than {limit_bytes:,} bytes")
        return Archive.model_validate_json(text)
    except (ValueError, zlib.error):
        raise not_exported("its content cannot be read") from None


def not_exported(cause: str) -> Refused:
    return Refused(
        f"the file is not as `hanse export` writes it: {cause}; nothing was changed, so export the hub again"
    )


def _cipher(passphrase: str, salt: bytes) -> aead.AESGCM:
    secret = unicodedata.normalize("NFC", passphrase).encode(errors="surrogateescape")
    return aead.AESGCM(scrypt.Scrypt(salt, length=32, n=2**17, r=8, p=1).derive(secret))
