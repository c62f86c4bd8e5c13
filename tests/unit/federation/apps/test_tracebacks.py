"""The traceback of an app, as its author reads it."""

from __future__ import annotations

import json
import runpy
from pathlib import Path

import pytest

from federation.api.statuses import failure_text
from federation.apps import tracebacks


def traceback_of(source: str, directory: Path) -> tuple[str, ...]:
    (directory / "task.py").write_text(source)
    with pytest.raises((ValueError, SyntaxError, KeyError)) as raised:
        runpy.run_path(str(directory / "task.py"))
    return tracebacks.AppCode(directory).traceback(raised.value)


def test_the_location_is_the_innermost_line_of_the_app(tmp_path: Path) -> None:
    (tmp_path / "task.py").write_text("import json\ndef read():\n    json.loads('{')\nread()\n")
    with pytest.raises(json.JSONDecodeError) as raised:
        runpy.run_path(str(tmp_path / "task.py"))

    assert tracebacks.AppCode(tmp_path).locate(raised.value) == "task.py:3"
    assert tracebacks.AppCode(tmp_path / "other").locate(raised.value) == ""


def test_it_has_the_apps_frames_and_the_frame_that_raised(tmp_path: Path) -> None:
    lines = traceback_of("import json\ndef read():\n    json.loads('{')\nread()\n", tmp_path)

    assert lines[:4] == (
        '  File "task.py", line 4, in <module>',
        "    read()",
        '  File "task.py", line 3, in read',
        "    json.loads('{')",
    )
    assert "/json/decoder.py" in lines[4]
    assert lines[6].startswith("JSONDecodeError: Expecting")


def test_deep_calls_and_long_texts_keep_both_ends(tmp_path: Path) -> None:
    source = "def down(n):\n    if n:\n        down(n - 1)\n    raise ValueError('row\\n' * 999)\ndown(50)\n"
    lines = traceback_of(source, tmp_path)

    assert [frame.line for frame in failure_text.read_frames("\n".join(lines))] == [5, 3, 3, 4]
    assert len(lines) <= tracebacks.MAXIMUM_LINES


def test_a_syntax_error_has_its_line(tmp_path: Path) -> None:
    assert traceback_of("\ndef (:\n", tmp_path)[0] == '  File "task.py", line 2, in <module>'


def test_values_that_the_app_keeps_out_of_its_error_stay_at_the_edge(tmp_path: Path) -> None:
    source = "patient = 'Meier'\ntry:\n    float(patient)\nexcept ValueError:\n    raise KeyError('age')\n"

    assert "Meier" not in "\n".join(traceback_of(source, tmp_path))


def test_an_installed_app_is_its_package() -> None:
    with pytest.raises(json.JSONDecodeError) as raised:
        json.loads("{")

    lines = tracebacks.AppCode(reference="json.tool:main").traceback(raised.value)
    assert lines[0].startswith('  File "json/__init__.py"')


def test_a_statement_of_several_lines_is_shown_whole(tmp_path: Path) -> None:
    source = "if True:\n  ages = dict(\n    # years\n    old={}['a#ge'],  # why\n    young=1\n  )\n"

    (frame,) = failure_text.read_frames("\n".join(traceback_of(source, tmp_path)))

    assert (frame.line, frame.code) == (4, "ages = dict(old={}['a#ge'], young=1)")
