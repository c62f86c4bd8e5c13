"""A review recognises what `hanse new` has written, and shows what an author has changed."""

from pathlib import Path

import pytest
from typer.testing import CliRunner

from federation.apps import bundle
from hanse.cli import root
from hanse.edge import app_reviews, known_templates
from hanse.session import bundled
from hanse.simulation import templates


def new_app(directory: Path, *options: str) -> dict[str, bytes]:
    created = CliRunner().invoke(root.app, ["new", str(directory / "study"), "--template", *options])
    assert created.exit_code == 0, created.output
    return bundle.read(bundle.pack(directory / "study" / "app").data)


def closest(files: dict[str, bytes]) -> known_templates.Match:
    return known_templates.closest(app_reviews.App(b"", files))


@pytest.mark.promise("A review says that an app is an unchanged template, and what that sends")
@pytest.mark.parametrize(
    "options", [[template.value] for template in templates.Template] + [["torch", "--private"]], ids=" ".join
)
def test_each_new_project_is_recognised(tmp_path: Path, options: list[str]) -> None:
    match = closest(
        {path: text.replace(b"\n", b"\r\n") for path, text in new_app(tmp_path, *options).items()}
    )
    assert match.name == ("private-torch" if "--private" in options else options[0])
    (sentence,) = match.describe(has_other_code=False)
    assert "unchanged" in sentence and sentence.endswith(match.sends)
    assert match.sends, "add the template's package to simulations/templates/sends.toml"


@pytest.mark.parametrize(
    ("path", "old", "new"),
    [
        ("trainer/clipping.py", b"import", b"import os\nimport"),
        ("numpy.py", b"", b"send()"),
        ("pyproject.toml", b"trainer.client_app:app", b"trainer.serve:app"),
        ("pyproject.toml", b"trainer.serve:Predictor", b"os:system"),
        ("pyproject.toml", b"[project]", b"[project"),
    ],
)
def test_changed_code_is_named(tmp_path: Path, path: str, old: bytes, new: bytes) -> None:
    files = new_app(tmp_path, "torch", "--private")
    match = closest(files | {path: files.get(path, b"").replace(old, new, 1)})
    assert match.changed_code == (path,)
    assert "unchanged" not in " ".join(match.describe(has_other_code=False))


def test_other_settings_and_packages_are_told_apart_from_code(tmp_path: Path) -> None:
    files = new_app(tmp_path, "torch", "--private") | {"columns.json": b"{}", bundle.LOCK_FILE: b""}
    first, second = closest(files).describe(has_other_code=True)
    assert "unchanged. Only its settings differ." in first and "no part of the template" in second


def test_another_app_is_no_template() -> None:
    assert closest(bundle.read(bundle.pack(bundled.SIMULATIONS / "hospitals" / "app").data)) is None
