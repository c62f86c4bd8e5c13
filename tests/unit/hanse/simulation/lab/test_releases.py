"""Tests that every program of a lab has a pinned version, and that its sources have the same version."""

from __future__ import annotations

import re

import pytest

from hanse.simulation.lab import gobuild, releases

ALL = [
    (release, program)
    for release in releases.KUBERNETES.values()
    for program in releases.programs(release, "amd64")
]


@pytest.mark.parametrize("version", ["1.36", "v1.36", "1.36.3", "v1.36.3"])
def test_a_version_is_read_in_any_usual_form(version: str) -> None:
    """With or without v, as a minor or as the very release."""
    assert releases.kubernetes(version) == "1.36.3"


@pytest.mark.parametrize("version", ["1.35", "1.36.2", "newest", ""])
def test_an_unsupported_version_is_refused_with_the_choice(version: str) -> None:
    """The message names the versions that there are."""
    with pytest.raises(ValueError, match=r"choose 1\.37 or 1\.36 or 1\.34"):
        releases.kubernetes(version)


@pytest.mark.parametrize(
    ("module", "path", "version"),
    [
        *(
            (f"kubernetes-{minor}", "k8s.io/kubernetes", release)
            for minor, release in releases.KUBERNETES.items()
        ),
        ("network", "go.etcd.io/etcd/server/v3", releases.ETCD),
        ("network", "github.com/containernetworking/plugins", releases.CNI_PLUGINS),
        ("network", "sigs.k8s.io/kube-network-policies", releases.NETWORK_POLICIES),
    ],
)
def test_a_build_and_a_download_are_of_the_same_version(module: str, path: str, version: str) -> None:
    """go.mod requires the version that the downloads' addresses have."""
    text = (releases.BINARIES / module / "go.mod").read_text()
    assert re.search(rf"^(require |\t){re.escape(path)} v{re.escape(version)}$", text, re.MULTILINE)


def test_every_download_is_checked_against_something() -> None:
    """A pinned checksum, or the publisher's own."""
    for _, program in ALL:
        if program.download is not None:
            assert program.download.pinned or program.download.published


@pytest.mark.parametrize("release", releases.KUBERNETES.values())
def test_go_sum_pins_what_only_kubeadm_needs(release: str) -> None:
    """A build may not add checksums, so it fails without them."""
    sources = gobuild.sources(releases.kubeadm(release, "amd64"))
    for module in ("k8s.io/system-validators", "github.com/coredns/corefile-migration"):
        assert re.search(rf"^{module} v[\d.]+ h1:", sources, re.MULTILINE)
