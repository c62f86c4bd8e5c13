"""A bare lab's set-up on an emulated machine with cgroup v2 and Linux's default limits."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from hanse.installation.distribution import source
from hanse.simulation.lab.bare import system
from tests.fakes import guests
from tests.process.agent import service_guests

pytestmark = [*service_guests.pytestmark, pytest.mark.full]
place = service_guests.place

SET_UP = """
import pathlib, sys
from hanse.simulation.lab import interface
from hanse.simulation.lab.bare import layout, system

(hub,) = layout.Layout(interface.LabSpec("trial", (), "1.34"), pathlib.Path("/srv/lab")).clusters
try:
    system.make_cgroups(hub)
except interface.LabError as error:
    print(f"{sys.argv[1]}: {error}")
else:
    pods = system.CGROUPS / hub.cgroup.strip("/") / "kubepods"
    pods.mkdir()
    for setting in ("memory.max", "cpu.max", "pids.max"):
        (pods / setting).write_text("1000000")
    kind = (pods / "cgroup.type").read_text().strip()
    print(f"{sys.argv[1]}: {kind}, removed {system.remove_cgroups(layout.cgroup_root('trial'))}")
print(f"{system.inotify_room(1000)} of {system.inotify_limit()}, {system.count_inotify_per_node()} each")
"""
IN_A_CONTAINER = f"""
umount /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
python3 /srv/set_up.py container
{system.LEAVE_ROOT_CGROUP}
python3 /srv/set_up.py advised
"""
SCRIPT = """
python3 /srv/set_up.py machine
mkdir /sys/fs/cgroup/container
sh -c 'echo 0 > /sys/fs/cgroup/container/cgroup.procs; exec unshare --cgroup --mount bash /srv/container.sh'
"""


def test_controllers_are_delegated_or_the_advised_step_makes_that_work(place: Path) -> None:
    guest = guests.Guest(place, ("bubblewrap", "python3"))
    source.copy(guest.path("/srv"))
    guest.path("/srv/set_up.py").write_text(SET_UP)
    guest.path("/srv/container.sh").write_text(IN_A_CONTAINER)
    console = guest.run_virtual_machine(SCRIPT)
    assert "machine: domain, removed 1" in console
    assert system.LEAVE_ROOT_CGROUP in re.search("container: (.*)", console)[1]
    assert "advised: domain, removed 1" in console
    assert f"of 128, {system.INOTIFY_PER_NODE + system.INOTIFY_OF_CONTAINERS} each" in console
