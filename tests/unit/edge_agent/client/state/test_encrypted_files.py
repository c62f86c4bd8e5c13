"""Sealed files: only the key's holder reads them, and nothing but a whole one is read."""

from __future__ import annotations

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from edge_agent.client.state import encrypted_files

KEY = bytes(range(32))
TAG_BYTES = 16
HEAD_BYTES = len(encrypted_files.FORMAT) + 32


def cut(data: bytes) -> list[bytes]:
    size = encrypted_files.CHUNK_BYTES
    return [data[at : at + size] for at in range(0, len(data), size)]


def seal(path: Path, data: bytes, key: bytes = KEY, name: str = "reply-1") -> bytes:
    with path.open("wb", buffering=0) as file:
        encrypted_files.write(file, key, name, cut(data))  # type: ignore[arg-type]
    return path.read_bytes()


def unseal(path: Path, key: bytes = KEY, name: str = "reply-1") -> bytes:
    return b"".join(encrypted_files.read(path, key, name))


@pytest.fixture(autouse=True)
def _small_chunks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(encrypted_files, "CHUNK_BYTES", 32)


@pytest.mark.parametrize("length", [0, 1, 31, 32, 33, 64, 65, 1000])
def test_what_was_sealed_is_read(tmp_path: Path, length: int) -> None:
    """Any length, whole chunks and none among them."""
    data = bytes(index % 251 for index in range(length))
    sealed = seal(tmp_path / "f", data)
    assert unseal(tmp_path / "f") == data
    assert length < 16 or data[:16] not in sealed


def test_two_files_with_the_same_content_share_nothing(tmp_path: Path) -> None:
    """Each file has its own key, so no nonce is used twice with one key."""
    first, second = seal(tmp_path / "a", b"x" * 100), seal(tmp_path / "b", b"x" * 100)
    at = len(encrypted_files.FORMAT)
    # Eight bytes each, also at the end: one byte alone is the same in one of 256 runs.
    assert not {first[i : i + 8] for i in range(at, len(first) - 7)} & {
        second[i : i + 8] for i in range(at, len(second) - 7)
    }


def test_a_file_that_is_torn_anywhere_is_not_read(tmp_path: Path) -> None:
    """Cut at every byte, ends of chunks included."""
    intact = seal(tmp_path / "f", bytes(range(100)))
    for length in range(len(intact)):
        (tmp_path / "f").write_bytes(intact[:length])
        with pytest.raises(encrypted_files.NotReadable):
            unseal(tmp_path / "f")


def test_a_changed_byte_is_not_read(tmp_path: Path) -> None:
    """Every byte counts: format, salt, text, tags."""
    intact = seal(tmp_path / "f", bytes(range(100)))
    for at in range(len(intact)):
        (tmp_path / "f").write_bytes(intact[:at] + bytes([intact[at] ^ 1]) + intact[at + 1 :])
        with pytest.raises(encrypted_files.NotReadable):
            unseal(tmp_path / "f")


def test_moved_and_added_chunks_are_not_read(tmp_path: Path) -> None:
    """Chunks in another order, twice, or after the last one."""
    intact = seal(tmp_path / "f", bytes(range(96)))
    head, size = intact[:HEAD_BYTES], 32 + TAG_BYTES
    first, second, last = (intact[HEAD_BYTES + size * i : HEAD_BYTES + size * (i + 1)] for i in range(3))
    for chunks in ([second, first, last], [first, first, last], [first, second, last, last], [first, last]):
        (tmp_path / "f").write_bytes(head + b"".join(chunks))
        with pytest.raises(encrypted_files.NotReadable):
            unseal(tmp_path / "f")


def test_another_key_or_name_reads_nothing(tmp_path: Path) -> None:
    """A file of another training, and one in the place of another."""
    seal(tmp_path / "f", b"model")
    with pytest.raises(encrypted_files.NotReadable):
        unseal(tmp_path / "f", key=bytes(32))
    with pytest.raises(encrypted_files.NotReadable):
        unseal(tmp_path / "f", name="reply-2")


@given(st.binary(max_size=300))
def test_what_nobody_sealed_is_not_read(tmp_path_factory: pytest.TempPathFactory, data: bytes) -> None:
    """For any other content the reader raises this error and no other."""
    path = tmp_path_factory.mktemp("f") / "f"
    path.write_bytes(data)
    with pytest.raises(encrypted_files.NotReadable):
        unseal(path)
    path.write_bytes(encrypted_files.FORMAT + data)
    with pytest.raises(encrypted_files.NotReadable):
        unseal(path)
