"""Only a file that is missing counts as missing, with every Python."""

from collections.abc import Callable
from pathlib import Path

import pytest

from federation.system import strict_paths


@pytest.mark.parametrize("ask", [strict_paths.exists, strict_paths.is_file, strict_paths.is_dir])
def test_it_answers_as_pathlib_does_and_hides_no_error(ask: Callable[[Path], bool], tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    (tmp_path / "loop").symlink_to("loop")
    for name in (".", "file", "file/below", "absent", "loop"):
        assert ask(tmp_path / name) == getattr(tmp_path / name, ask.__name__)()
    with pytest.raises(OSError, match="too long"):
        ask(tmp_path / ("x" * 300))
