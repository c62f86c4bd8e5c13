"""Tests for the names of container images: a rule about one holds for each."""

from __future__ import annotations

import pytest

from federation.api.owner_rules import images

FULL_NAMES = {
    "python": "docker.io/library/python",
    "python:3.13": "docker.io/library/python:3.13",
    "docker.io/python": "docker.io/library/python",
    "evil/miner:1": "docker.io/evil/miner:1",
    "index.docker.io/evil/miner:1": "docker.io/evil/miner:1",
    "GHCR.io:443/owner/client@sha256:12": "ghcr.io/owner/client@sha256:12",
    "localhost/client": "localhost/client",
    "registry:5000/client": "registry:5000/client",
    "docker.io/ghcr.io/client": "docker.io/ghcr.io/client",
}


@pytest.mark.parametrize("image", FULL_NAMES)
def test_a_name_is_read_as_nodes_read_it(image: str) -> None:
    """And all names that an image has lead to the same one."""
    assert images.full_name(image) == FULL_NAMES[image]
    assert {images.full_name(name) for name in images.names(image)} == {FULL_NAMES[image]}


@pytest.mark.parametrize(
    ("pattern", "image", "want"),
    [
        ("docker.io/*", "evil/miner:1", True),
        ("index.docker.io/*", "evil/miner:1", True),
        ("evil/*", "docker.io/evil/miner:1", True),
        ("python:*", "index.docker.io/library/python:3", True),
        ("library/*", "python:3", True),
        ("ghcr.io/*", "GHCR.IO/owner/client", True),
        ("ghcr.io/*", "docker.io/ghcr.io/client", False),
        ("ghcr.io/*", "owner/client", False),
        ("owner/*", "ghcr.io/owner/client", False),
        ("docker.io/*", "", False),
    ],
)
def test_a_pattern_matches_an_image_by_every_name(pattern: str, image: str, want: bool) -> None:
    """Of the same image, and of no other."""
    assert images.matches(pattern, image) is want


@pytest.mark.parametrize(
    ("image", "tag"),
    [("hanse/agent:0.3.0", "0.3.0"), ("host:5000/agent", ""), ("host:5000/agent:1@sha256:ab", "1"), ("", "")],
)
def test_a_tag_is_neither_a_port_nor_a_digest(image: str, tag: str) -> None:
    assert images.tag_of(image) == tag
