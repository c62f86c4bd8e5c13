"""A client's whole program on a disk that is full, or that has lost files in a power failure."""

import signal

import pytest
from flwr.app import Message

from edge_agent.client import config
from tests.fakes import exchange, gated_edge
from tests.loopback.clients import client_site
from tests.loopback.clients.client_site import APP, ZURICH, Site

federation, edge, site = exchange.federation, gated_edge.edge, client_site.site

READS_A_CACHE = """
import json
if not pathlib.Path("split.json").exists():
    pathlib.Path("split.json").write_text("[1, 2]")
SPLIT = json.loads(pathlib.Path("split.json").read_text())
"""


def load_without_a_message(site: Site) -> None:
    with site.client():
        site.until((site.directory / "state/kept/unused").exists)


def refuse_writes(site: Site, *names: str) -> None:
    """A directory in a file's place makes its write fail, as a full disk does."""
    for name in names:
        (site.directory / "state/kept" / name).mkdir()


@pytest.mark.parametrize("content", [b"", bytes(len(APP))], ids=["empty", "zeros"])
def test_a_damaged_app_is_unpacked_again_before_its_first_message(site: Site, content: bytes) -> None:
    site.write_app(APP)
    load_without_a_message(site)
    (site.directory / "state/app/job.py").write_bytes(content)
    with site.client():
        assert site.ask().content["seen"]["count"] == 2


def test_a_blank_file_of_an_earlier_load_costs_one_restart(site: Site) -> None:
    site.write_app(APP + READS_A_CACHE)
    load_without_a_message(site)
    (site.directory / "state/app/split.json").write_bytes(b"")
    with site.client(may_end=True) as process:
        assert process.wait() == 1
    with site.client():
        assert site.ask().content["seen"]["count"] == 2


def test_a_damaged_app_that_has_answered_keeps_its_files_and_is_reported(site: Site) -> None:
    site.write_app(APP)
    with site.client():
        site.ask()
    (site.directory / "state/app/job.py").write_bytes(b"")
    with site.client(may_end=True) as process:
        assert process.wait() == config.STATE_DAMAGED
    ending = site.read_termination_message()
    assert ending["reason"] == "StateLost" and "app/job.py is damaged" in ending["message"]
    assert (site.directory / "state/app/notes.txt").read_text() == "Ada"


def push_to_a_full_disk(site: Site) -> list[str]:
    site.until((site.directory / "state/kept/unused").exists)
    refuse_writes(site, "state-2")
    site.federation.started()
    ids = list(site.federation.grid.push_messages([Message(client_site.ARRAYS, ZURICH, "train")]))
    site.federation.until(lambda: site.federation.cluster_progress("zurich").reason == "StorageFull")
    assert not list(site.federation.grid.pull_messages(ids))
    return ids


def await_count(site: Site, ids: list[str]) -> int:
    replies: list[Message] = []
    site.until(lambda: replies or replies.extend(site.federation.grid.pull_messages(ids)))
    return replies[0].content["seen"]["count"]


def test_a_reply_waits_with_storage_full_and_leaves_when_there_is_room(site: Site) -> None:
    site.write_app(APP)
    with site.client():
        ids = push_to_a_full_disk(site)
        (site.directory / "state/kept/state-2").rmdir()
        assert await_count(site, ids) == 2
        assert site.federation.on_loop(lambda: site.federation.cluster_progress("zurich")).reason == ""
    with site.client():
        assert site.ask().content["seen"]["count"] == 4


def test_a_client_that_is_stopped_on_a_full_disk_repeats_the_message(site: Site) -> None:
    site.write_app(APP)
    with site.client() as process:
        ids = push_to_a_full_disk(site)
        site.expect_end()
        process.send_signal(signal.SIGTERM)
        assert process.wait() != 0
    (site.directory / "state/kept/state-2").rmdir()
    with site.client():
        assert await_count(site, ids) == 2
        assert site.ask().content["seen"]["count"] == 4


def test_results_are_copied_by_the_next_client_if_a_crash_came_before_the_reply(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    site.write_app(APP)
    results, failpoints = site.directory / "results", site.directory / "failpoints"
    failpoints.mkdir()
    (failpoints / "client.commit-written").write_text("1")
    monkeypatch.setenv("HANSE_FAILPOINTS", str(failpoints))
    with site.client(may_end=True, results_directory=results) as process:
        site.federation.started()
        site.federation.grid.push_messages([Message(client_site.ARRAYS, ZURICH, "train")])
        assert process.wait() == -signal.SIGKILL
    assert not results.exists()
    with site.client(results_directory=results):
        site.until((results / "state/last.npz").exists)
    assert [path.name for path in (results / "files").iterdir()] == ["notes.txt"]
