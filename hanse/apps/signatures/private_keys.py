"""Reads the private keys with which people sign apps: PEM, OpenSSH, and cosign's encrypted format.

cosign encrypts PKCS #8 with scrypt and NaCl's secretbox.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Callable

import nacl.exceptions
import nacl.secret
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.kdf import scrypt

from federation.apps import errors, signatures

_COSIGN = re.compile(r"-----BEGIN ENCRYPTED (?:SIGSTORE|COSIGN) PRIVATE KEY-----([^-]+)-----END")
_MOST_SCRYPT_WORK = 2**21  # N * r * p: four times what cosign uses, and 256 MiB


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
    except (ValueError, LookupError, TypeError, OverflowError) as error:
        raise errors.UnusableSignature(
            f"{source} is not a private key; make one with `cosign generate-key-pair` or `ssh-keygen -t "
            "ecdsa`"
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
    ciphertext, nonce = (
        base64.b64decode(document["ciphertext"]),
        base64.b64decode(document["cipher"]["nonce"]),
    )
    try:
        return nacl.secret.SecretBox(key).decrypt(ciphertext, nonce)
    except nacl.exceptions.ValueError:
        raise  # the nonce has a wrong length, so the file is damaged
    except nacl.exceptions.CryptoError as error:
        raise InvalidSignature from error
