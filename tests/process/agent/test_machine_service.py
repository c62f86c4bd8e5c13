"""`hanse join --machine` on a Debian with a real systemd."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path

import numpy as np
import pytest
import yaml
from safetensors.numpy import load_file

from hanse.installation import edge_manifests
from tests.cluster import manual
from tests.fakes import guests, release_files
from tests.process import hubs, running, wheels
from tests.process import machines as sites
from tests.process.agent import service_guests
from tests.process.agent.service_guests import held, until, with_this_hanse

place = service_guests.place
pytestmark = service_guests.pytestmark


@pytest.mark.full
def test_a_machine_without_bubblewrap_is_told_what_to_install_and_stays_as_it_is(place: Path) -> None:
    guest = with_this_hanse(place)
    guest.path("/usr/bin/bwrap").unlink()
    with guest.booted():
        assert "`sudo apt install bubblewrap libseccomp2`" in guest.run("sudo hanse join --machine", status=2)
    assert not guest.path("/etc/hanse").exists() and not guest.path("/opt/hanse").exists()


@pytest.mark.full
@pytest.mark.promise("The service of a machine resumes a training after a restart and after an upgrade")
def test_the_service_from_joining_to_leaving(place: Path) -> None:
    guest = with_this_hanse(place)
    hub = sites.Hub(place / "hub", sites.write_training(place / "scenario", rounds=3, hold=2))
    try:
        with guest.booted():
            wrong = hub.invitation().replace(hub.tokens["edge-1"][-8:], "a" * 8)
            refused = guest.run(f"sudo hanse join --machine {wrong}", status=1)
            assert "nothing was installed: no such join token" in refused
            assert not guest.path("/etc/hanse").exists() and not guest.path("/opt/hanse").exists()
            assert "/usr/bin/hanse" not in refused
            # From here on, sudo has the path that it has on RHEL.
            guest.path("/etc/sudoers.d/path").write_text(
                "Defaults secure_path=/sbin:/bin:/usr/sbin:/usr/bin\n"
            )
            joined = guest.run(f"sudo /usr/local/bin/hanse join --machine {hub.invitation()}")
            assert (
                "/usr/bin/hanse: a link to /usr/local/bin/hanse" in joined and "edge-1 is connected" in joined
            )
            assert joined.index("/etc/systemd/system/hanse-agent.service") < joined.index("installing")
            guest.run("systemd-analyze verify /etc/systemd/system/hanse-agent.service")
            modes = guest.run("sudo stat -c '%U:%G %a' /etc/hanse /etc/hanse/token /var/lib/hanse /run/hanse")
            assert modes.splitlines() == ["root:hanse 2750", "root:hanse 640", *["hanse:hanse 700"] * 2]
            (first,) = guest.path("/opt/hanse").iterdir()
            assert "with sudo" in guest.run(f"/opt/hanse/{first.name}/bin/hanse approve", status=2)

            assert "setfacl" in guest.run("sudo hanse datasets offer numbers /srv/numbers", status=2)
            guest.run(
                "sudo chmod 755 /srv/numbers; umask 077; sudo hanse datasets offer numbers /srv/numbers"
            )
            until(guest, lambda: sites.TRAINING in guest.path("/var/lib/hanse/report.json").read_text())
            until(guest, lambda: list(guest.path("/var/lib/hanse/reviews").glob("*.fab")))
            guest.run(f"umask 077; sudo hanse approve {sites.TRAINING} --yes")
            assert guests.OWNER in guest.run("sudo hanse approve --decided")
            held(guest)

        with guest.booted():
            held(guest)
            # An earlier build has another directory. This one is a copy, which saves installing all again.
            unit = "/etc/systemd/system/hanse-agent.service"
            guest.run(
                f"cp -al /opt/hanse/{first.name} /opt/hanse/0.0.1-00000000; "
                f"sed -i s/{first.name}/0.0.1-00000000/ {unit}; systemctl daemon-reload; "
                "systemctl restart hanse-agent",
                user="root",
            )
            held(guest)
            upgraded = guest.run("sudo hanse join --machine")
            assert "deletes the earlier copy /opt/hanse/0.0.1-00000000" in upgraded and "again" in upgraded
            assert list(guest.path("/opt/hanse").iterdir()) == [first]
            (held(guest) / "go").touch()
            until(guest, lambda: hub.status()["phase"] == "Completed")
            assert np.all(load_file(hub.model())["bias"] == 1 + 2 + 3)

            guest.run("sudo hanse doctor; sudo hanse gate replace-keys")
            assert not guest.run("sudo find /var/lib/hanse ! -user hanse")
            guest.run("sudo systemctl stop hanse-agent; sudo mkdir -p /var/lib/hanse/building/of/root")
            # It deletes with the rights of the agent's user, whose links must not lead root elsewhere.
            left = guest.run("sudo hanse leave", status=1)
            assert "the hub knows that edge-1 left" in left and "building could not be deleted" in left
            guest.run("sudo chown -R hanse /var/lib/hanse/building; sudo hanse leave")
            assert not any(
                guest.path(path).exists() for path in (unit, "/opt/hanse", "/var/lib/hanse/identity")
            )
            states = guest.run("systemctl show --value -p LoadState -p ActiveState hanse-agent", user="root")
            assert sorted(states.split()) == ["inactive", "not-found"]
            assert sites.TRAINING in guest.run("sudo hanse audit verify; sudo hanse audit show")
    finally:
        hub.close()


IN_THE_VIRTUAL_MACHINE = """
state=/var/lib/hanse
for start in first second; do
    until grep -qs gate_key $state/situation.json; do
        [ $(systemctl show --value -p NRestarts hanse-agent) -lt 5 ] || { journalctl -n 30 -o cat; exit 1; }
        sleep 2
    done
    echo "$start: $(tr -d '\\n' < $state/situation.json | grep -o '"abilities[^}]*}')"
    pid=$(systemctl show --value -p MainPID hanse-agent)
    echo "cgroup: $(cat /proc/$pid/cgroup)"
    kill -KILL $pid
    while [ -e /proc/$pid ]; do sleep 1; done
    rm $state/situation.json
done
systemctl stop hanse-agent
mkdir /etc/systemd/system/hanse-agent.service.d
cat > /etc/systemd/system/hanse-agent.service.d/limits.conf << END
[Service]
Type=oneshot
Restart=no
ExecStart=
ExecStart=$(echo /opt/hanse/*/bin/python) /srv/limits.py
END
systemctl daemon-reload
systemctl start hanse-agent || journalctl -u hanse-agent -n 30 -o cat
echo "outcomes: $(cat $state/limits/outcomes)"
"""


@pytest.mark.full
@pytest.mark.promise("The tutorial takes an empty Debian to its first approval in ten commands")
def test_the_tutorial_works_as_written(place: Path) -> None:
    page = "edge/one-machine.md"
    headings = re.findall(r"^## (.*)$", (running.ROOT / "docs" / page).read_text(), re.MULTILINE)
    commands = [
        line for title in headings for block in manual.blocks(page, title) for line in block.splitlines()
    ]
    assert len(commands) <= 10
    guest = guests.Guest(place)
    home = guest.path(f"/home/{guests.OWNER}")
    example = running.ROOT / "simulations" / "hospitals"
    shutil.copy(example / "edges" / "zurich" / "data" / "zurich.csv", home)
    dist = release_files.find()
    shutil.copy(dist.wheel if dist else wheels.build(place / "wheel"), home)
    others = {name: sites.Site(place / name) for name in ("budapest", "cleveland")}
    hub = sites.Hub(place / "hub", example, ("zurich", *others))
    hub.key = hub.key._replace(name="hospitals", namespace="cardiology")
    try:
        for name, site in others.items():
            site.join(hub.invitation(name))
            site.hanse("datasets", "offer", "heart-disease", example / "edges" / name / "data")
            policy = yaml.safe_load((example / "edges" / name / "policy.yaml").read_text())
            policy["spec"]["rules"][0]["approval"] = "Automatic"
            site.declare("heart-disease-policy", policy)
        with guest.booted():
            printed = ""
            for command in commands:
                if command == "sudo hanse approve":
                    until(guest, lambda: list(guest.path("/var/lib/hanse/reviews").glob("*.fab")))
                if command == "sudo hanse audit show":
                    until(guest, lambda: "completedAt" in hub.status())
                    assert hub.status()["phase"] == "Completed", hub.status()
                confirmed = f"{command} --yes" if command.startswith("sudo hanse approve ") else command
                printed += guest.run(confirmed.replace("hanse_…", hub.invitation("zurich")))
    finally:
        for site in others.values():
            site.end()
        hub.close()
    for sample in re.findall(
        r"^```\n(.*?)^```$", (running.ROOT / "docs" / page).read_text(), re.MULTILINE | re.DOTALL
    ):
        for line in sample.replace("hub.example.org:443", "…").splitlines():
            assert re.search(".*".join(map(re.escape, line.split("…"))), printed), line


@pytest.mark.full
@pytest.mark.promise("The service of a machine limits a client's memory, CPUs and processes")
def test_limits_under_cgroup_v2(place: Path) -> None:
    guest = with_this_hanse(place)
    invitation = edge_manifests.as_one_word(
        "127.0.0.1:1", hubs.token("edge-1")[0], f"sha256:{'5c' * 32}", "edge-1"
    )
    with guest.booted():
        assert "it keeps trying" in guest.run(
            f"sudo hanse join --machine {invitation} --timeout 1s", status=1
        )
    check_limits(guest)


UNDER_APPARMOR = """
/opt/hanse/*/bin/python -c 'from hanse.edge.machine import apparmor; apparmor.install()'
systemctl stop hanse-agent
rm -f /var/lib/hanse/situation.json
systemctl start hanse-agent
until grep -qs gate_key /var/lib/hanse/situation.json; do sleep 2; done
echo "profile: $(cat /proc/$(systemctl show --value -p MainPID hanse-agent)/attr/current)"
"""


@pytest.mark.full
def test_sandboxes_under_the_profile_for_apparmor(place: Path) -> None:
    """Debian 13 has AppArmor 4, as Ubuntu 24.04 has. Only Ubuntu's kernel has the restriction."""
    guest = with_this_hanse(place, "apparmor", suite="trixie")
    invitation = edge_manifests.as_one_word(
        "127.0.0.1:1", hubs.token("edge-1")[0], f"sha256:{'5c' * 32}", "edge-1"
    )
    with guest.booted():
        guest.run(f"sudo hanse join --machine {invitation} --timeout 1s", status=1)
    console = check_limits(guest, UNDER_APPARMOR)
    assert "profile: hanse-agent (enforce)" in console


def check_limits(guest: guests.Guest, preparation: str = "") -> str:
    shutil.copy(Path(__file__).with_name("limits_in_a_service.py"), guest.path("/srv/limits.py"))
    guest.path("/var/lib/hanse/situation.json").unlink(missing_ok=True)  # the container's, from the join
    console = guest.run_virtual_machine(preparation + IN_THE_VIRTUAL_MACHINE)
    assert len(re.findall(r'"sandbox_problem": "", +"limits_problem": ""', console)) == 2
    assert console.count("cgroup: 0::/system.slice/hanse-agent.service/agent") == 2
    outcomes = json.loads(re.search(r"outcomes: (.*)", console)[1])
    assert (outcomes["within-memory"], outcomes["above-memory"]) == ("20000000", "OutOfMemory")
    assert float(outcomes["processor"]) < 0.2  # a busy machine only lowers it
    assert 55 < int(outcomes["processes"]) < 64
    assert outcomes["cgroups"] == ["agent"]
    return console
