"""`privacy-noise` under [tool.hanse] decides whether a script's load is seeded."""

from pathlib import Path

import pytest

from federation.apps import errors
from federation.flower import noise_sources, script_seeds
from hanse.apps.checks import script_checks

PROJECT = """
[project]
name = "a"
version = "1"
[tool.hanse]
{}
[tool.hanse.scripts]
server = "a.py"
client = "a.py"
"""


def write(directory: Path, function: str, line: str = "") -> Path:
    (directory / "pyproject.toml").write_text(PROJECT.format(line))
    (directory / "a.py").write_text(f"import flwr\n\ndef {function}(): ...\n")
    return directory


def test_the_advised_line_overrules_the_guess(tmp_path: Path) -> None:
    assert not script_seeds.may_share_seed(write(tmp_path, "denoise"))
    (note,) = script_checks.notes(tmp_path, promises_privacy=False)
    assert "a.py:3" in note

    write(tmp_path, "denoise", note.split("`")[1])

    assert script_seeds.may_share_seed(tmp_path)
    assert noise_sources.find_in_app(tmp_path, is_private=False) is None
    assert script_checks.notes(tmp_path, promises_privacy=False) == []


def test_the_key_gives_no_seed_to_private_data(tmp_path: Path) -> None:
    assert not script_seeds.may_share_seed(
        write(tmp_path, "denoise", "privacy-noise = false"), is_private=True
    )


def test_declared_noise_needs_no_sign_in_the_code(tmp_path: Path) -> None:
    assert script_seeds.may_share_seed(write(tmp_path, "blur"))
    assert not script_seeds.may_share_seed(write(tmp_path, "blur", "privacy-noise = true"))


def test_the_key_must_be_a_boolean(tmp_path: Path) -> None:
    with pytest.raises(errors.InvalidProject, match=r"privacy-noise in .* set it to true or false"):
        script_seeds.may_share_seed(write(tmp_path, "blur", 'privacy-noise = "no"'))
