"""The file of `make dist-site` installs, upgrades and removes an edge on a Debian with a real systemd."""

from __future__ import annotations

import json
import re
import shutil
import sys
import tarfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import pytest
import yaml
from safetensors.numpy import load_file

from federation.apps import bundle
from tests.fakes import earlier_releases, guests, private_data, release_files, trainers
from tests.process import federations
from tests.process import machines as sites
from tests.process.agent import test_machine_service as services
from tools import site_archive

pytestmark = [*services.pytestmark, pytest.mark.full]

place = services.place

RHEL_9_GLIBC_MINOR = 34


@pytest.fixture(scope="module")
def archive(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if dist := release_files.find():
        return dist.site_archive
    return site_archive.build(tmp_path_factory.mktemp("dist"))


def approve(guest: guests.Guest, hanse: str = "hanse") -> None:
    guest.run(f"sudo chmod 755 /srv/numbers; sudo {hanse} datasets offer numbers /srv/numbers")
    services.until(guest, lambda: list(guest.path("/var/lib/hanse/reviews").glob("*.fab")))
    guest.run(f"sudo {hanse} approve {sites.TRAINING}")


def complete(guest: guests.Guest, hub: sites.Hub) -> None:
    (services.held(guest) / "go").touch()
    services.until(guest, lambda: hub.status()["phase"] == "Completed")
    assert np.all(load_file(hub.model())["bias"] == 1 + 2 + 3)


def write_private_training(directory: Path, guest: guests.Guest) -> Path:
    """Write a training with a reviewed trainer. The guest gets its dataset and rule as /srv/visits.yaml."""
    example = sites.write_training(directory, rounds=1, client_app=trainers.CLIENT_APP, dataset="visits")
    initial = federations.INITIAL_ARRAYS.replace(', "bias": np.zeros(3, np.float32)', "")
    (example / "app" / "tiny" / "server_app.py").write_text(initial)
    manifest = example / "training.yaml"
    manifest.write_text(re.sub(rf"name: {federations.NAME}\b", "name: private", manifest.read_text()))
    guest.path("/srv/visits").mkdir()
    guest.path("/srv/visits/visits.csv").write_text(private_data.TABLE)
    dataset = federations.dataset(Path("/srv/visits"), {"table": "$(MOUNT_PATH)/visits.csv"})
    dataset["metadata"]["name"] = dataset["spec"]["name"] = "visits"
    dataset["spec"]["declare"]["examples"] = len(private_data.PERSONS)
    privacy = {"recordKey": "patient", "parts": 2, "replyTime": "WhenReady", "turnSeconds": 600}
    dataset["spec"]["privacy"] = privacy
    rule = trainers.RULE | {
        "datasets": ["visits"],
        "apps": {"digests": [bundle.pack(example / "app").digest]},
    }
    guest.path("/srv/visits.yaml").write_text(yaml.safe_dump_all([dataset, federations.policy([rule])]))
    return example


class Records(NamedTuple):
    approvals: list[dict[str, Any]]
    budgets: list[dict[str, Any]]
    audit_lines: list[str]


def read_records(run: Callable[[str], str], hanse: str = "hanse") -> Records:
    approvals, budgets, audited = (
        run(f"sudo {hanse} {words} -o json 2> /dev/null")
        for words in ("approve --decided", "datasets budget", "audit show")
    )
    return Records(json.loads(approvals), json.loads(budgets), audited.splitlines())


def check_records(run: Callable[[str], str], before: Records) -> None:
    """An upgrade keeps an approval and a charged budget, and continues the audit log."""
    assert len(before.approvals) == 1 and float(before.budgets[0]["spentEpsilon"]) > 0
    after = read_records(run)
    for earlier, later in zip(
        before.approvals + before.budgets, after.approvals + after.budgets, strict=True
    ):
        assert earlier.items() <= later.items()
    count = len(before.audit_lines)
    assert after.audit_lines[:count] == before.audit_lines and len(after.audit_lines) > count > 0
    run("sudo hanse audit verify")


def test_no_program_needs_a_newer_glibc_than_rhel_9_has(archive: Path) -> None:
    minors = set()
    with archive.open("rb") as file:
        while file.readline() != b"exit\n":
            pass
        with tarfile.open(fileobj=file, mode="r|gz") as tar:
            for member in tar:
                if member.isfile() and (content := tar.extractfile(member).read()).startswith(b"\x7fELF"):
                    minors |= set(map(int, re.findall(rb"\0GLIBC_2\.(\d+)", content)))
    assert 17 <= max(minors) <= RHEL_9_GLIBC_MINOR


@pytest.mark.promise("One file installs a machine that has no Python and no package index")
@pytest.mark.release
def test_a_machine_without_python_joins_trains_and_leaves(place: Path, archive: Path) -> None:
    guest = guests.Guest(place, ("bubblewrap",))
    guest.variables = {}
    home = guest.path(f"/home/{guests.OWNER}")
    shutil.copy(archive, home / "site.run")
    (home / "cut.run").write_bytes(archive.read_bytes()[: 2**20])
    guest.path("/srv/numbers").mkdir()
    guest.path("/srv/numbers/rows.csv").write_text("age\n63\n")
    hub = sites.Hub(place / "hub", sites.write_training(place / "scenario", rounds=3, hold=2))
    try:
        with guest.booted():
            guest.run("command -v python3", status=1)
            assert "with sudo" in guest.run("sh site.run", status=2)
            assert "copy it again" in guest.run("sudo sh cut.run", status=2)
            assert not guest.path("/opt/hanse").exists()
            began_at = time.monotonic()
            assert "edge-1 is connected" in guest.run(f"umask 077; sudo sh site.run {hub.invitation()}")
            print(
                f"{archive.stat().st_size / 1e6:.0f} MB, connected after {time.monotonic() - began_at:.0f} s"
            )
            approve(guest)
            services.held(guest)
        with guest.booted():
            complete(guest, hub)
            guest.run("sudo hanse doctor")
            assert "the hub knows that edge-1 left" in guest.run("sudo hanse leave")
            assert not guest.path("/opt/hanse").exists() and not guest.path("/usr/bin/hanse").is_symlink()
    finally:
        hub.close()


def test_it_upgrades_a_machine_that_joined_with_an_earlier_release(place: Path, archive: Path) -> None:
    guest = services.with_this_hanse(place)
    guest.path("/usr/local/bin/hanse").unlink()
    shutil.copy(archive, guest.path(f"/home/{guests.OWNER}/site.run"))
    source = earlier_releases.checkout(earlier_releases.WITH_STUDIES, guest.path("/srv"))
    earlier = f"env PYTHONPATH=/srv/{source.name} {sys.executable} -P -m hanse.cli.main"
    private = write_private_training(place / "private", guest)
    held = sites.write_training(place / "scenario", rounds=3, hold=2)
    hub = sites.Hub(place / "hub", held, others=[private])
    try:
        with guest.booted():
            guest.run(f"sudo {earlier} join --machine {hub.invitation()}")
            (first,) = guest.path("/opt/hanse").iterdir()
            assert not list(first.glob("lib/*/site-packages/hanse/machine/apparmor.py"))
            approve(guest, earlier)
            services.held(guest)
            guest.run("sudo cp /srv/visits.yaml /etc/hanse/resources")
            services.until(guest, lambda: hub.status("private")["phase"] in ("Completed", "Failed"))
            records = read_records(guest.run, earlier)

            assert "is connected again" in guest.run("sudo sh site.run")
            assert not first.exists()
            complete(guest, hub)
            check_records(guest.run, records)
    finally:
        hub.close()
