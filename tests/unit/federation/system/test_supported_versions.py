"""Which versions a release works with."""

import runpy

import pytest

from federation.system import releases, version
from tests.fakes.earlier_releases import PREVIOUS_VERSION, REFUSED_VERSION


def test_the_oldest_peer_is_the_previous_release() -> None:
    assert releases.OLDEST == PREVIOUS_VERSION


def test_a_major_version_works_with_the_minor_version_before_it(monkeypatch: pytest.MonkeyPatch) -> None:
    major = f"{int(version.VERSION.partition('.')[0]) + 1}.0.0"
    monkeypatch.setattr(version, "VERSION", major)
    module = runpy.run_path(releases.__file__)
    peers = (REFUSED_VERSION, PREVIOUS_VERSION, major)
    assert [module["is_supported"](peer) for peer in peers] == [False, True, True]
    assert module["advise_upgrade"](REFUSED_VERSION).startswith(f"upgrade it to {PREVIOUS_VERSION}")
