"""A text table is UTF-8, or it is refused with its line."""

import gzip
import subprocess
from pathlib import Path

import pytest

from federation.analytics import reading
from federation.analytics.disclosure import limits
from federation.analytics.reader import row_reader
from federation.analytics.settings import Settings
from federation.apps import owner_settings

PRIVATE = {owner_settings.PRIVATE: True}


def read_towns(path: Path) -> list[str]:
    column = reading.read(path, Settings(label="ill", limits=limits.NONE))["town"]
    return [column.texts[code] for code in column.codes]


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    ("encoding", "town", "line"),
    [
        ("cp1250", "Pécs", 3),
        ("cp1251", "Омск", 3),
        ("shift_jis", "京都", 3),
        ("utf-16", "Ulm", 1),
        ("utf-16-le", "Ulm", 1),
        ("utf-16-be", "Ulm", 1),
    ],
)
def test_another_encoding_is_refused_with_its_line(
    tmp_path: Path, encoding: str, town: str, line: int, end: str
) -> None:
    (tmp_path / "a.csv").write_bytes(end.join(["town,ill", "Kiel,1", f"{town},0"]).encode(encoding))
    with pytest.raises(row_reader.Unreadable, match=f"a.csv, line {line}: the text is not UTF-8; save it"):
        read_towns(tmp_path)


def test_the_line_is_counted_through_a_long_packed_file(tmp_path: Path) -> None:
    content = ("town,ill\n" + "Köln,1\n" * 300_000).encode() + b"K\xf6ln,0\n"
    (tmp_path / "a.csv.gz").write_bytes(gzip.compress(content))
    with pytest.raises(row_reader.Unreadable, match="line 300002: "):
        read_towns(tmp_path)


@pytest.mark.parametrize(
    ("encoding", "towns"), [("WINDOWS-1252", ["Liège", "Tromsø"]), ("WINDOWS-1250", ["Łódź", "Kőszeg"])]
)
def test_the_advised_command_converts_the_file(tmp_path: Path, encoding: str, towns: list[str]) -> None:
    (tmp_path / "OLD.csv").write_bytes(f"town,ill\n{towns[0]},1\n{towns[1]},0\n".encode(encoding))
    with pytest.raises(row_reader.Unreadable, match=encoding) as refusal:
        read_towns(tmp_path / "OLD.csv")
    command = str(refusal.value).split("`")[1].replace("WINDOWS-1252", encoding)
    subprocess.run(["sh", "-c", command], cwd=tmp_path, check=True)
    assert read_towns(tmp_path / "NEW.csv") == towns


@pytest.mark.parametrize(
    ("name", "header", "row"),
    [("a.csv", "town,ill\n", '"{}",1\n'), ("a.jsonl", "", '{{"town": "{}", "ill": 1}}\n')],
)
def test_in_a_private_part_a_row_with_bad_bytes_affects_no_other(
    tmp_path: Path, name: str, header: str, row: str
) -> None:
    bad_row = row.format("Pécs").encode("cp1250")
    (tmp_path / name).write_bytes(header.encode() + bad_row + (row.format("Győr") * 2).encode())
    with owner_settings.publish(PRIVATE):
        assert read_towns(tmp_path) == ["Győr", "Győr"]


def test_in_a_private_part_a_header_with_bad_bytes_is_refused(tmp_path: Path) -> None:
    (tmp_path / "a.csv").write_bytes("Größe,town,ill\n1,Ulm,1\n2,Kiel,0\n".encode("cp1252"))
    with owner_settings.publish(PRIVATE), pytest.raises(row_reader.Unreadable, match="line 1: the text"):
        read_towns(tmp_path)
