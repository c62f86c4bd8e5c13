"""JSON Lines is read as a table, and other JSON is refused by name."""

import gzip
from pathlib import Path

import pytest

from federation.analytics import reading
from federation.analytics.disclosure import limits
from federation.analytics.reader import table_formats
from federation.analytics.settings import Settings

LINES = """{"Text": "Total", "dose": 1.250, "ill": true}

{"ill": false, "Text": "a, \\"b\\"\\nc \\ud83d", "dose": null, "tags": ["x"]}
{"Text": "Total", "dose": 1.250, "ill": true}
"""


def read(path: Path) -> reading.Table:
    return reading.read(path, Settings(label="ill", limits=limits.NONE))


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("a.jsonl", LINES.encode()),
        ("a.ndjson", LINES.replace("\n", "\r\n").encode("utf-8-sig")),
        ("a.jsonl.gz", gzip.compress(LINES.encode())),
        ("a.txt", f"```json\n// exported in May\n{LINES}```".encode()),
    ],
    ids=["plain", "windows", "gzip", "pasted"],
)
def test_keys_are_columns(tmp_path: Path, name: str, content: bytes) -> None:
    (tmp_path / name).write_bytes(content)
    table = read(tmp_path)
    assert table["text"].text_counts == {"Total": 2, 'a, "b"\nc ?': 1}
    assert table["dose"].numbers[::2].tolist() == [1.25, 1.25] and table["dose"].is_gap[1]
    assert table["tags"].text_counts == {'["x"]': 1}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('[{"ill": "secret"}, {"ill": 2}]', "save it as JSON Lines"),
        ('[\n  {\n    "ill": "secret"\n  }\n]', "save it as JSON Lines"),
        ('{"ill": {"0": "secret", "1": 2}}', "save it as JSON Lines"),
        ('{"ill": 1}\n{"ill": "secret', "line 2: this is not a JSON object"),
    ],
)
def test_other_json_is_refused_without_a_quote(tmp_path: Path, text: str, message: str) -> None:
    (tmp_path / "a.json").write_text(text)
    with pytest.raises(table_formats.Unreadable, match=message) as refusal:
        read(tmp_path / "a.json")
    assert "secret" not in str(refusal.value)


def test_a_file_with_that_name_is_never_read_as_csv(tmp_path: Path) -> None:
    (tmp_path / "a.jsonl").write_text(f"Export of May\n{LINES}")
    with pytest.raises(table_formats.Unreadable, match="save it as JSON Lines"):
        read(tmp_path)


def test_a_log_or_a_copy_beside_a_table_adds_no_rows(tmp_path: Path) -> None:
    (tmp_path / "a.csv").write_text("age,ill\n50,1\n")
    for name in ("a.jsonl", "b.jsonl"):
        (tmp_path / name).write_text('{"age": 50, "ill": 1}')
    (tmp_path / "log.jsonl").write_text('{"event": "export", "ill": 1}')
    assert [file.name for file in read(tmp_path).used] == ["a.csv", "b.jsonl"]
