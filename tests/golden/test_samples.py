"""Each stored format has a sample."""

from __future__ import annotations

import pytest

from tests.fakes import earlier_releases
from tests.golden import samples


@pytest.mark.parametrize("evidence", samples.FORMATS.values(), ids=samples.FORMATS)
def test_each_format_has_a_sample(evidence: samples.Evidence) -> None:
    files = samples.read_files(evidence.sample, evidence.file)
    assert any(evidence.text.encode() in content for content in files)


def test_each_release_has_a_whole_run() -> None:
    assert set(samples.list_names("run")) == {f"{version}-run" for version in earlier_releases.COMMITS}


def test_a_comparison_finds_each_kind_of_loss() -> None:
    stored = {"kept": 1, "dropped": 2, "changed": [{"round": 3}], "shortened": [1, 2]}
    read = {"kept": 1, "changed": [{"round": 4}], "shortened": [1], "added": 5}
    paths = [loss.partition(":")[0] for loss in samples.list_losses(stored, read)]
    assert paths == [".dropped", ".changed.0.round", ".shortened"]
