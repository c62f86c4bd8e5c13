"""Reads the private keys with which people sign apps: PEM, OpenSSH, and cosign's encrypted format.

cosign encrypts PKCS #8 with scrypt and NaCl's secretbox. `cryptography` lacks its cipher XSalsa20, so that is
here. It only ever decrypts the user's own key file. Source: Bernstein, Extending the Salsa20 nonce.
"""

from __future__ import annotations

import base64
import json
import re
import struct
from collections.abc import Callable

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import poly1305, serialization
from cryptography.hazmat.primitives.kdf import scrypt

from federation.apps import errors, signatures

_COSIGN = re.compile(r"-----BEGIN ENCRYPTED (?:SIGSTORE|COSIGN) PRIVATE KEY-----([^-]+)-----END")
_MOST_SCRYPT_WORK = 2**21  # N * r * p: four times what cosign uses, and 256 MiB
_WORD = 0xFFFFFFFF
_COLUMNS = ((0, 4, 8, 12), (5, 9, 13, 1), (10, 14, 2, 6), (15, 3, 7, 11))
_ROWS = ((0, 1, 2, 3), (5, 6, 7, 4), (10, 11, 8, 9), (15, 12, 13, 14))


def load(text: str, source: str, password: Callable[[], bytes]) -> signatures.PrivateKey:
    """Return the signing key in a text.

    password: called only for an encrypted key. Raises: UnusableSignature, which names `source`.
    """
    try:
        key = _parse(text, password)
    except InvalidSignature as error:
        raise errors.UnusableSignature(f"{source}: the password is wrong") from error
    except UnsupportedAlgorithm as error:
        advice = "run `pip install bcrypt`" if "bcrypt" in str(error) else "use another key"
        raise errors.UnusableSignature(f"{source} cannot be read ({error}); {advice}") from error
    except (ValueError, LookupError, TypeError, OverflowError, struct.error) as error:
        raise errors.UnusableSignature(
            f"{source} is no private key; make one with `cosign generate-key-pair` or `ssh-keygen -t ecdsa`"
        ) from error
    if not isinstance(key, signatures.PrivateKey) or not signatures.is_supported(key.public_key()):
        raise errors.UnusableSignature(f"{source} is another kind of key; use {signatures.KINDS_OF_KEYS}")
    return key


def _parse(text: str, password: Callable[[], bytes]) -> object:
    """Read a key in any of the formats. Raises: InvalidSignature for a wrong password."""
    if match := _COSIGN.search(text):
        return serialization.load_der_private_key(_decrypt(match[1], password()), None)
    read = (
        serialization.load_ssh_private_key if "BEGIN OPENSSH" in text else serialization.load_pem_private_key
    )
    try:
        return read(text.encode(), None)
    except TypeError:  # it is encrypted
        try:
            return read(text.encode(), password())
        except (ValueError, TypeError) as error:
            raise InvalidSignature from error


def _decrypt(encoded: str, password: bytes) -> bytes:
    document = json.loads(base64.b64decode(encoded))
    cost, block_size, lanes = (int(document["kdf"]["params"][name]) for name in "Nrp")
    if cost * block_size * lanes > _MOST_SCRYPT_WORK:
        raise UnsupportedAlgorithm("its scrypt parameters are too large")
    key = scrypt.Scrypt(base64.b64decode(document["kdf"]["salt"]), 32, cost, block_size, lanes).derive(
        password
    )
    box = base64.b64decode(document["ciphertext"])
    tag, ciphertext = box[:16], box[16:]
    stream = _xsalsa20(key, base64.b64decode(document["cipher"]["nonce"]), 32 + len(ciphertext))
    poly1305.Poly1305.verify_tag(stream[:32], ciphertext, tag)
    return bytes(byte ^ mask for byte, mask in zip(ciphertext, stream[32:], strict=True))


def _xsalsa20(key: bytes, nonce: bytes, length: int) -> bytes:
    mixed = _mixed(_state(key, nonce[:16]))
    subkey = struct.pack("<8I", *(mixed[index] for index in (0, 5, 10, 15, 6, 7, 8, 9)))
    stream = bytearray()
    for block in range(length // 64 + 1):
        state = _state(subkey, nonce[16:] + block.to_bytes(8, "little"))
        stream += struct.pack("<16I", *(sum(pair) & _WORD for pair in zip(state, _mixed(state), strict=True)))
    return bytes(stream[:length])


def _state(key: bytes, position: bytes) -> tuple[int, ...]:
    return struct.unpack("<16I", b"expa" + key[:16] + b"nd 3" + position + b"2-by" + key[16:] + b"te k")


def _mixed(state: tuple[int, ...]) -> list[int]:
    words = list(state)
    for quarter in (_COLUMNS + _ROWS) * 10:
        for step, bits in enumerate((7, 9, 13, 18)):
            total = (words[quarter[step]] + words[quarter[step - 1]]) & _WORD
            words[quarter[(step + 1) % 4]] ^= (total << bits | total >> (32 - bits)) & _WORD
    return words
