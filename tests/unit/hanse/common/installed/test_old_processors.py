"""A CPU that numpy does not support gets a sentence."""

from pathlib import Path

import pytest

from hanse.common.installed import old_processors


@pytest.mark.parametrize(
    ("line", "is_refused"),
    [("flags : fpu sse sse2 pni", True), ("flags : sse2 sse4_2 avx2", False), ("Features : fp asimd", False)],
)
def test_only_an_x86_processor_without_sse_4_2_is_refused(
    tmp_path: Path, line: str, is_refused: bool
) -> None:
    (tmp_path / "cpuinfo").write_text(f"processor : 0\n{line}\n")
    assert ("processor type `host`" in old_processors.describe(str(tmp_path / "cpuinfo"))) is is_refused
