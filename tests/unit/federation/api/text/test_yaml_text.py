"""Tests that written YAML is read back unchanged, and that values that JSON lacks get a message."""

import json

import hypothesis
import pytest
from hypothesis import strategies as st

from federation.api import errors
from federation.api.text import saved_text, yaml_text
from tests.unit.federation.api.text.yaml_nodes import NODES

NUMBERS = st.from_regex(r"[-+]?[0-9.]{1,4}([eE][-+]?[0-9]{1,3})?", fullmatch=True)
TEXTS = NUMBERS | st.text(st.characters(exclude_categories=["Cc", "Cs"]), max_size=8)


@hypothesis.given(
    st.dictionaries(TEXTS, TEXTS | st.integers(-(2**63), 2**64 - 1) | st.booleans() | st.none(), max_size=4)
)
def test_law_what_is_written_is_read_again(document: dict[str, object]) -> None:
    """Also text that looks like a number: a ward 7e12, a commit 12e4567."""
    assert yaml_text.documents(yaml_text.dump([document]), "here") == [document]


@pytest.mark.parametrize(
    ("text", "want"), [("1e-3", 0.001), ("12:30", "12:30"), ("010", "010"), ("'7'", "7"), ("[1]", [1])]
)
def test_a_single_value(text: str, want: object) -> None:
    """As it would be read in a manifest."""
    assert yaml_text.value(text) == want


def levels(number: int, item: str = "x") -> str:
    """Each line stands for ten times the one before it."""
    lines = [f"a0: &a0 [{', '.join([item] * 10)}]"]
    lines += [f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 10)}]" for n in range(1, number)]
    return "\n".join(lines)


@pytest.mark.parametrize(
    ("text", "want"),
    [
        (levels(20), "aliases repeat more than 10000 values"),
        (levels(4, "y" * 1000), "aliases repeat"),
        ("a: &a [*a]", "an alias refers to a value that contains the alias itself"),
        ("a: &a\n  b: {<<: *a}", "an alias refers to a value that contains the alias itself"),
        ("a: !secret b", "the tag !secret is not read"),
        ("a: !!python/name:os.system b", "is not read"),
        ("a: !!binary aGFsbG8=", "is not read"),
        ("a: !!set {b}", "is not read"),
        ("a: !!bool perhaps", "'perhaps' is not of the type bool"),
        ("a: !!int ''", "'' is not of the type int"),
        ("a: !!timestamp soon", "is not read"),
        (f"a: {2**64}", "the number 18446744073709551616 has more than 64 bits"),
        (f"a: {'9' * 5000}", "has more than 64 bits"),
        ("a: 1e999", "1e999 is not a number that JSON has"),
        ("a: .nan", "is not a number"),
        ('a: "b\\0"', "text holds a NUL character"),
        ('a: "\\ud800"', "half a character"),
        ("a: 1\na: 2", 'the key "a" is there twice'),
        ("? [a]\n: 1", "a key must be text"),
        ("a: " + "[" * 5000, "nested too deeply"),
    ],
)
def test_what_json_cannot_hold_gets_a_sentence(text: str, want: str) -> None:
    """And takes no time."""
    with pytest.raises(errors.UnreadableManifest, match="is not YAML: ") as caught:
        yaml_text.documents(text, "here")
    assert want in str(caught.value)


def test_aliases_merges_and_halves_of_characters_are_read() -> None:
    """A mapping's own fields count before those that it merges."""
    text = """
base: &b {cpu: 1, memory: 2}
mine: {cpu: 3, <<: *b}
again: *b
number: !!float 3
smile: "\\ud83d\\ude00"
"""
    base = {"cpu": 1, "memory": 2}
    mine, smile = {"cpu": 3, "memory": 2}, "\U0001f600"
    (document,) = yaml_text.documents(text, "here")
    assert document == {"base": base, "mine": mine, "again": base, "number": 3.0, "smile": smile}


@pytest.mark.parametrize(
    "data",
    [
        "a: ü\t# comment\nb:\t1\t\n".encode(),
        "a: ü\r\nb: 1\r\n".encode("utf-8-sig"),
        "a: ü\nb: 1\n".encode("utf-16"),
        '{\n\t"a": "ü",\n\t"b": 1\n}'.encode(),
    ],
)
def test_files_are_read_as_editors_save_them(data: bytes) -> None:
    """Tabs between tokens, line ends and encodings."""
    assert yaml_text.documents(saved_text.decode_as_kubectl(data, "here"), "here") == [{"a": "ü", "b": 1}]


def test_what_is_no_known_encoding_is_told_with_its_line() -> None:
    """As a Latin-1 comment from an old editor; and tabs never indent."""
    with pytest.raises(errors.UnreadableManifest, match="line 2: is not UTF-8 text; save it as UTF-8"):
        saved_text.decode_as_kubectl("a: 1\n# für\n".encode("latin-1"), "here")
    with pytest.raises(errors.UnreadableManifest, match="cannot start any token"):
        yaml_text.documents("a:\n\tb: 1\n", "here")


@hypothesis.given(NODES | st.text(max_size=40))
def test_any_text_is_json_or_gets_a_sentence(text: str) -> None:
    """Odd tags, aliases of all kinds, and what is no YAML."""
    try:
        documents = yaml_text.documents(f"a: {text}", "here")
    except errors.UnreadableManifest:
        return
    assert json.loads(json.dumps(documents, allow_nan=False)) == documents


def test_a_changed_document_does_not_change_the_next_reading() -> None:
    text = "spec:\n  paths: [data]\n"
    yaml_text.documents(text, "dataset.yaml")[0]["spec"]["paths"].append("other")
    (document,) = yaml_text.documents(text, "dataset.yaml")
    assert document == {"spec": {"paths": ["data"]}}
    assert document.line("spec", "paths") == 2
