"""A standalone edge that was cut off for longer than its certificate lasts returns without its owner."""

from __future__ import annotations

import inspect
import re
import signal
import time

import pytest

from federation.trust import credentials
from hanse.edge.machine import service
from tests.process import machines as sites

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine, pytest.mark.full]


def test_systemd_restarts_an_agent_whose_certificate_has_expired(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    place = tmp_path_factory.mktemp("m")
    scenario = sites.write_training(place / "scenario")
    with sites.federation(place, scenario, certificate_lifetimes={"cluster_seconds": 20}) as (hub, site):
        site.join(hub.invitation())
        site.agent.send_signal(signal.SIGSTOP)
        expires_at = credentials.CredentialDirectory(site.at.agent.identity).summary().not_after
        site.until(lambda: time.time() > expires_at.timestamp() + 1)
        site.agent.send_signal(signal.SIGCONT)
        (final_codes,) = re.findall(r"RestartPreventExitStatus=(.+)", inspect.getsource(service))
        assert str(site.agent.wait()) not in final_codes.split()
        site.end()
        site.join()  # as systemd does
