"""A file of `hanse export` opens whole, or not at all."""

import gzip
from pathlib import Path

import hypothesis
import pytest
from hypothesis import strategies

from hanse.common.session.errors import Refused
from hanse.upkeep.backup import archives

ARCHIVE = archives.Archive(version="0.2.0", settings={}, authority={"tls.key": "c2VjcmV0"}, objects=[])
PASSPHRASE = "L\u00fcbeck to Bergen"


@pytest.fixture(scope="module")
def file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("export") / "hub.hanse"
    path.write_bytes(archives.seal(ARCHIVE, PASSPHRASE))
    return path


def test_the_passphrase_may_be_typed_on_another_system(file: Path) -> None:
    assert archives.unseal(archives.read(file), "Lu\u0308beck to Bergen") == ARCHIVE


@hypothesis.settings(max_examples=5)
@hypothesis.example(position=20, is_cut=True)
@hypothesis.given(position=strategies.integers(0, 130), is_cut=strategies.booleans())
def test_a_changed_or_cut_file_is_refused(file: Path, position: int, is_cut: bool) -> None:
    content, damaged = bytearray(file.read_bytes()), file.with_name("damaged")
    content[position] ^= 1
    damaged.write_bytes(content[:position] if is_cut else content)
    with pytest.raises(Refused):
        archives.unseal(archives.read(damaged), PASSPHRASE)


def test_content_that_unpacks_to_more_than_an_export_can_is_refused() -> None:
    text = ARCHIVE.model_dump_json().encode() + b" " * 2**24
    with pytest.raises(Refused, match="not as `hanse export` writes it"):
        archives.unpack(gzip.compress(text, 9))


@pytest.mark.slow
def test_the_most_repetitive_export_opens() -> None:
    archive = ARCHIVE.model_copy(update={"settings": {"zeros": "0" * 2**24}})
    assert (
        archives.unseal(archives.seal(archive, PASSPHRASE)[len("hanse-export 1\n") :], PASSPHRASE) == archive
    )
