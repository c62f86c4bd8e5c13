"""Encrypted files that reveal whether they are complete.

A client's files at the edge contain model updates and what the app has learned from the data. A file is
encrypted in chunks, so that writing a file of any size needs the memory of one chunk.

    FORMAT (8 bytes) · salt (32) · chunk 0 · chunk 1 · ... · last chunk

Each chunk is encrypted with AES-256-GCM and has a tag of 16 bytes. The key of a file is derived with
HKDF-SHA256 from the given key and the file's random salt, so no two files share a key. A chunk's nonce
contains its number and whether it is the last one. So no nonce is used twice with one key, and a file that
was cut at a chunk's end, or whose chunks were reordered, is as unreadable as one with a changed byte. Each
tag also covers the file's name, so a file that was renamed is unreadable. An earlier version of a file under
the same name is not detected.

Source: the STREAM construction, Hoang et al. 2015, eprint 2015/189; the form is Tink's AES-GCM-HKDF.
"""

from __future__ import annotations

import os
import pathlib
from collections.abc import Iterable, Iterator
from typing import BinaryIO, Final

from cryptography import exceptions
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.ciphers import aead
from cryptography.hazmat.primitives.kdf import hkdf

from federation.wire.encoding import codec

FORMAT: Final = b"HANSEKP\x01"
"""The last byte is the version of the format."""

KEY_BYTES: Final = 32
CHUNK_BYTES: Final = 256 * 1024
"""Bytes of plain text in a chunk. It stays in a core's cache between encrypting and writing, which is a
quarter faster than 1 MiB.
"""

_SALT_BYTES: Final = 32
_TAG_BYTES: Final = 16


class NotReadable(Exception):
    """The file is damaged, was changed, has another version, or was encrypted with another key or name."""


def write(file: BinaryIO, key: bytes, name: str, chunks: Iterable[codec.Buffer]) -> None:
    """Encrypt `chunks` into an empty unbuffered file. Each chunk is CHUNK_BYTES long; the last one may be
    shorter.

    Raises: OSError.
    """
    salt = os.urandom(_SALT_BYTES)
    cipher, label = _cipher(key, salt), _label(name)
    _write(file, FORMAT + salt)
    waiting: codec.Buffer = b""
    number = 0
    for chunk in chunks:
        if len(waiting):
            _write(file, cipher.encrypt(_nonce(number, last=False), waiting, label))
            number += 1
        waiting = chunk
    _write(file, cipher.encrypt(_nonce(number, last=True), waiting, label))


def read(path: pathlib.Path, key: bytes, name: str) -> Iterator[bytes]:
    """Yield a file's decrypted chunks. Each chunk is verified; the whole file is verified after the last one.

    Raises: NotReadable, OSError.
    """
    with path.open("rb") as file:
        head = file.read(len(FORMAT) + _SALT_BYTES)
        if len(head) < len(FORMAT) + _SALT_BYTES or not head.startswith(FORMAT):
            raise NotReadable(f"{name} does not begin as a file of this version does")
        cipher, label = _cipher(key, head[len(FORMAT) :]), _label(name)
        number = 0
        sealed = file.read(CHUNK_BYTES + _TAG_BYTES)
        while True:
            after = file.read(CHUNK_BYTES + _TAG_BYTES)
            try:
                yield cipher.decrypt(_nonce(number, last=not after), sealed, label)
            except exceptions.InvalidTag as error:
                raise NotReadable(f"{name} is torn, was changed, or is another key's") from error
            if not after:
                return
            sealed, number = after, number + 1


def _cipher(key: bytes, salt: bytes) -> aead.AESGCM:
    derive = hkdf.HKDF(algorithm=hashes.SHA256(), length=KEY_BYTES, salt=salt, info=b"hanse kept file")
    return aead.AESGCM(derive.derive(key))


def _label(name: str) -> bytes:
    return FORMAT + name.encode()


def _nonce(number: int, *, last: bool) -> bytes:
    return number.to_bytes(11, "big") + bytes([last])


def _write(file: BinaryIO, data: bytes) -> None:
    view = memoryview(data)
    while len(view):
        view = view[file.write(view) :]
