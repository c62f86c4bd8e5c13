"""What editors, chats and web pages add to copied text is named, or removed where it means nothing."""

from __future__ import annotations

from pathlib import Path

import pytest

from coordinator.operator import config
from federation.api import manifests
from federation.api.errors import ManifestError
from federation.api.text import settings_files, typing_slips

MANIFEST = """apiVersion: hanse.dev/v1alpha1
kind: EdgeCluster
metadata:
  name: zurich
spec: {}
"""


@pytest.mark.parametrize(
    ("change", "want"),
    [
        (("apiVersion", "```yaml\napiVersion"), "remove the lines with ```"),
        (
            ("kind: ", "kind:\u00a0"),
            r"is not YAML: .*; line 2 has a no-break space \(U\+00A0\); type",
        ),
        (("  name", "\tname"), "line 4: is not YAML: .*; indent with spaces instead of tabs"),
    ],
)
def test_the_cause_of_a_syntax_error_is_named(change: tuple[str, str], want: str, tmp_path: Path) -> None:
    """The parser's own words say only what it expected."""
    (tmp_path / "a.yaml").write_text(MANIFEST.replace(*change))
    with pytest.raises(ManifestError, match=want):
        manifests.load_file(tmp_path / "a.yaml")


@pytest.mark.parametrize(
    "text",
    [
        "'hanse_abcdefgh.x-y_z'\n",
        "\u201chanse_abcdefgh.x-y_z\u201d",
        "hanse_abcdefgh.\r\n  x-y_z\u200b",
        "\ufeffhanse_abcdefgh.x-y_z",
        "hanse_abcdefgh.x-y_z\r\n".encode("utf-16"),
    ],
)
def test_a_pasted_token_is_the_token(text: str | bytes) -> None:
    """Terminals and mails break lines, and add quotes and invisible characters."""
    assert typing_slips.pasted(text) == "hanse_abcdefgh.x-y_z"


@pytest.mark.parametrize(
    ("text", "want"),
    [
        ('{"state_directory": "/x",}', "trailing comma at line 1"),
        ('```json\n{"state_directory": "/x"}\n```', "remove the lines with ```"),
        (
            '{"state_directory": "/x", "hush": 1, "kubernetes": {"models_size": 5}}',
            "(?=.*kubernetes.models_size: ).*hush: there is no such setting",  # pydantic chooses the order
        ),
    ],
)
def test_settings_are_refused_in_one_line(text: str, want: str, tmp_path: Path) -> None:
    """It names the fields, and no value, which may be a secret."""
    (tmp_path / "config.json").write_text(text)
    with pytest.raises(ValueError, match=want) as error:
        settings_files.read(tmp_path / "config.json", config.CoordinatorConfig)
    assert "\n" not in str(error.value)
    assert "input_value" not in str(error.value)


def test_settings_may_begin_with_a_byte_order_mark(tmp_path: Path) -> None:
    """Windows editors write one."""
    (tmp_path / "config.json").write_bytes('{"state_directory": "/x"}'.encode("utf-8-sig"))
    assert settings_files.read(tmp_path / "config.json", config.CoordinatorConfig).state_directory == Path(
        "/x"
    )
