"""The file of `make dist-site` installs, upgrades and removes an edge on a Debian with a real systemd."""

from __future__ import annotations

import re
import shutil
import sys
import tarfile
import time
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file

from tests.fakes import earlier_releases, guests
from tests.process import machines as sites
from tests.process.agent import service_guests as services
from tests.process.installation import site_records
from tests.process.installation.site_records import (
    check_records,
    read_records,
    write_private_training,
)

archive = site_records.archive

pytestmark = [*services.pytestmark, pytest.mark.full]

place = services.place

RHEL_9_GLIBC_MINOR = 34


def approve(guest: guests.Guest, hanse: str = "hanse") -> None:
    guest.run(f"sudo chmod 755 /srv/numbers; sudo {hanse} datasets offer numbers /srv/numbers")
    services.until(guest, lambda: list(guest.path("/var/lib/hanse/reviews").glob("*.fab")))
    guest.run(f"sudo {hanse} approve {sites.TRAINING} --yes")


def complete(guest: guests.Guest, hub: sites.Hub) -> None:
    (services.held(guest) / "go").touch()
    services.until(guest, lambda: hub.status()["phase"] == "Completed")
    assert np.all(load_file(hub.model())["bias"] == 1 + 2 + 3)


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
    source = earlier_releases.checkout(earlier_releases.PREVIOUS, guest.path("/srv"))
    earlier = f"env PYTHONPATH=/srv/{source.name} {sys.executable} -P -m hanse.cli.main"
    private = write_private_training(place / "private", guest)
    held = sites.write_training(place / "scenario", rounds=3, hold=2)
    hub = sites.Hub(place / "hub", held, others=[private])
    try:
        with guest.booted():
            guest.run(f"sudo {earlier} join --machine {hub.invitation()}")
            (first,) = guest.path("/opt/hanse").iterdir()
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
