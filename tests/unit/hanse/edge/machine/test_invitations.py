"""The one word with which a machine joins, and which edge an owner's command means."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import machines
from hanse.edge.membership import installed, joining
from hanse.installation import edge_manifests
from tests.fakes import terminal
from tests.process import hubs

TOKEN, _ = hubs.token("zurich")
PIN = f"sha256:{'5c' * 32}"


@pytest.mark.parametrize("hub", ["hub.example.org:443", "[2001:db8::1]:8443"])
def test_one_word_has_all_of_an_invitation(hub: str) -> None:
    invited = joining.invitation(
        joining.Request(f" {edge_manifests.as_one_word(hub, TOKEN, PIN, 'zurich')}\n"), installed.Installed()
    )
    assert (invited.hub, invited.token, invited.ca_hash, invited.cluster) == (hub, TOKEN, PIN, "zurich")
    for_any = joining.Request(edge_manifests.as_one_word(hub, TOKEN, PIN, ""), name="basel")
    assert joining.invitation(for_any, installed.Installed()).cluster == "basel"


def test_a_word_that_was_cut_is_refused_without_its_secret() -> None:
    word = edge_manifests.as_one_word("hub.example.org:443", TOKEN, PIN, "zurich")
    for length in range(1, len(word)):
        with pytest.raises(Refused) as raised:
            joining.invitation(joining.Request(word[:length]), installed.Installed())
        assert TOKEN.partition(".")[2][:6] not in str(raised.value)


def test_an_option_of_clusters_is_refused() -> None:
    result = terminal.hanse("join", "--machine", "--storage-class", "fast")
    assert result.exit_code == 2 and "--storage-class is only for a cluster" in result.stderr


def test_a_named_cluster_takes_precedence(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    directory = tmp_path / "hanse" / "machine"
    directory.mkdir(parents=True)
    settings = {"cluster": "zurich", "enrollment_address": "hub:443", "ca_pin": PIN, "token_file": "token"}
    settings |= {"resource_directory": "resources", "state_directory": "state", "machine": {}}
    (directory / "config.json").write_text(json.dumps(settings))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    assert machines.find(Session()).config.cluster == "zurich"
    assert machines.find(Session(context="hub")) is None
    monkeypatch.setenv("KUBECONFIG", "other")
    assert machines.find(Session()) is None
    monkeypatch.setenv(machines.VARIABLE, str(tmp_path))
    with pytest.raises(Refused, match="has no edge"):
        machines.find(Session())
