"""A review tells apart the packages that an image or a mirror vouches for, and those of the hub."""

from pathlib import Path

import pytest

from federation.api import approvals
from federation.apps import lock
from hanse.apps import stock_images
from hanse.edge import wheel_origins
from tests.fakes import trainers, wheels


@pytest.mark.parametrize(
    ("mirror", "hub_wheels", "origin"),
    [
        (None, "any", "Only the hub supplies these"),
        (None, "named", "Only the hub supplies these"),
        (None, "none", "waits until packages.fromHub names them"),
        ("Only", "any", "only from your mirror"),
        ("First", "none", "only from your mirror"),
        ("First", "any", "if it lacks one, from the hub"),
    ],
)
def test_each_package_is_listed_under_its_origin(
    tmp_path: Path, mirror: str, hub_wheels: str, origin: str
) -> None:
    in_image, brought = (
        wheels.package(tmp_path, "fsspec", stock_images.packages()["fsspec"]),
        wheels.package(tmp_path, "six-more"),
    )
    sha256 = f"sha256:{brought.wheels[0].sha256}"
    request = approvals.ApprovalRequest(terms=trainers.REQUEST.terms, rule="read", mirror=mirror)
    locked, allowed = (
        lock.Lock("3.11", lock.MACHINES, (in_image, brought)),
        {"any": None, "named": (sha256,), "none": ()},
    )
    first, second = wheel_origins.describe(locked, request, allowed[hub_wheels])
    assert first.startswith("Hanse's client image has these") and first.endswith(
        f"fsspec {in_image.version}."
    )
    assert origin in second and "six-more 1.0" in second
    assert (sha256 in second) == ("waits" in origin)
