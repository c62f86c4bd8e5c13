"""`make lint` fails as soon as the four packages have one Python line too many."""

from pathlib import Path

import pytest

from tools import line_ceiling


def test_one_line_above_the_ceiling_fails(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    lines_by_file = {
        "coordinator/a.py": line_ceiling.CEILING - 3,
        "edge_agent/gate/b.py": 1,
        "federation/c.py": 1,
        "hanse/d.py": 1,
        "hanse/page.js": 5,
        "tests/test_a.py": 5,
    }
    for name, lines in lines_by_file.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("\n" * lines)
    assert line_ceiling.main(tmp_path) == 0

    (tmp_path / "hanse/e.py").write_text("# a comment")
    assert line_ceiling.main(tmp_path) == 1
    assert "1 above the ceiling" in capsys.readouterr().out
