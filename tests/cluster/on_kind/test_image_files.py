"""Labs load their images from the cache, where they are not compressed. They must be those of the release."""

from __future__ import annotations

import json
import tarfile
from pathlib import Path

import pytest

from hanse.installation.distribution import images
from tests.fakes import release_files

pytestmark = pytest.mark.full


def read_configs(archive: Path) -> list[bytes]:
    """An image's configuration has the digest of each uncompressed layer."""
    with tarfile.open(archive) as tar:
        return [
            tar.extractfile(image["Config"]).read() for image in json.load(tar.extractfile("manifest.json"))
        ]


def test_labs_run_the_images_of_the_release(dist: release_files.Files) -> None:
    of_labs = read_configs(images.together(images.build(release_files.TARGETS, print)))
    released = [config for target in release_files.TARGETS for config in read_configs(dist.image(target))]
    assert sorted(of_labs) == sorted(released)
