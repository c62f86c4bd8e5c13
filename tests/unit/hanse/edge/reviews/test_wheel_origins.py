"""A review tells apart the packages that an image or a mirror vouches for, and those of the hub."""

import importlib.metadata
import json
import re
import sys
from pathlib import Path

import pytest

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.owner import owner_files
from edge_agent.agent.platforms import process_backend
from federation.api.owner_rules import app_packages, approvals
from federation.apps import lock
from hanse.apps.packages import stock_images
from hanse.common.installed import manifest_files
from hanse.edge.reviews import wheel_origins
from tests.fakes import runtime, trainers, wheels


@pytest.mark.parametrize(
    ("mirror", "hub_wheels", "origin"),
    [
        (None, "any", "Only the hub supplies these"),
        (None, "named", "Only the hub supplies these"),
        (None, "none", "waits until packages.fromHub lists them"),
        ("Only", "any", "only from your mirror"),
        ("First", "none", "only from your mirror"),
        ("First", "any", "from the hub if the mirror does not have them"),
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
    installed = approvals.Installed(image=manifest_files.release_images("mirror.example")["hanse/client"])
    request = approvals.ApprovalRequest(
        terms=trainers.REQUEST.terms, rule="read", mirror=mirror, installed=installed
    )
    locked, allowed = (
        lock.Lock("3.11", lock.MACHINES, (in_image, brought)),
        {"any": None, "named": (sha256,), "none": ()},
    )
    first, second = wheel_origins.describe(locked, request, allowed[hub_wheels])
    assert first.startswith("Your edge's client image has these") and first.endswith(
        f"fsspec {in_image.version}."
    )
    assert origin in second and "six-more 1.0" in second
    assert (sha256 in second) == ("waits" in origin)


@pytest.mark.parametrize(
    ("installed", "vouched", "from_hub"),
    [
        ({"python": "3.12", "packages": {"fsspec": "99.0"}}, ["99.0"], []),
        ({"python": "3.12", "packages": {"fsspec": "STOCK"}}, [], ["99.0"]),
        ({"python": "3.11", "packages": {"fsspec": "98.0"}}, [], ["STOCK"]),
        ({"image": "registry.example/hanse/client:0.1.0"}, [], ["STOCK", "99.0"]),
        (None, [], ["STOCK", "99.0"]),
    ],
    ids=["its version", "that of the image", "another version", "another image", "an older agent"],
)
def test_only_what_this_edge_has_replaces_a_wheel(
    tmp_path: Path, installed: dict | None, vouched: list[str], from_hub: list[str]
) -> None:
    stock = stock_images.packages()["fsspec"]
    newer = lock.Variant("3.12", lock.MACHINES, (wheels.package(tmp_path, "fsspec", "99.0"),))
    locked = lock.Lock(
        "3.11", lock.MACHINES, (wheels.package(tmp_path, "fsspec", stock),), further_variants=(newer,)
    )
    reported = json.loads(json.dumps(installed).replace("STOCK", stock))
    request = approvals.ApprovalRequest(terms=trainers.REQUEST.terms, rule="read", installed=reported)
    lines = [line.replace(stock, "STOCK") for line in wheel_origins.describe(locked, request, None)]

    def versions(origin: str) -> set[str]:
        return {
            version for line in lines if origin in line for version in re.findall(r"fsspec (\S+)[,.]", line)
        }

    assert (versions("are not used"), versions("any code")) == (set(vouched), set(from_hub))


def test_a_machine_reports_its_own_versions_of_the_apps_packages(tmp_path: Path) -> None:
    backend = process_backend.ProcessBackend(
        cluster="north",
        paths=client_workloads.AgentPaths(tmp_path),
        runtime=runtime.FakeRuntime(),
        directory=owner_files.Directory(tmp_path),
        log_path=tmp_path.joinpath,
        log_level="INFO",
        gate_address="",
    )
    installed = backend.find_installed(app_packages.Summary(("numpy", "six-more")))
    assert installed.packages == {"numpy": importlib.metadata.version("numpy")}
    assert sys.version.startswith(f"{installed.python}.")
