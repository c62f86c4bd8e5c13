"""The unit enters AppArmor's profile as root only where the kernel would otherwise stack it."""

from pathlib import Path

from hanse.edge.machine import service


def test_the_agent_runs_as_its_user_in_both_ways() -> None:
    usual, as_root = (
        service.unit(Path("/opt/e"), Path("/etc/c"), enters_profile_as_root=value) for value in (False, True)
    )
    assert "\nExecStart=/opt/e/bin/python " in usual
    assert "\nExecStart=!setpriv --reuid=hanse --regid=hanse --init-groups --inh-caps=-all /opt/e/" in as_root
    assert all("\nUser=hanse\n" in text for text in (usual, as_root))
