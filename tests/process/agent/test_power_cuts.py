"""A standalone edge and the hub's aggregator lose power, and the training goes on without anyone's help.

Packages, served models and the identity's Secret need a cluster, so their tests are in `tests/loopback`.
"""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file

from federation.system import durable, forkserver
from tests.fakes import private_data, sync_stamps
from tests.process import federations, power_cuts
from tests.process import machines as sites

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine]

APP = '''
"""Counts its rounds twice, in its state and in a chain of files, and adds both counts to the model."""

import pathlib
import time

import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()
HOME, FOLDER = pathlib.Path.home(), pathlib.Path("counts")
FOLDER.mkdir(exist_ok=True)
if not pathlib.Path("step.txt").exists():
    pathlib.Path("step.txt").write_text("1")
STEP = int(pathlib.Path("step.txt").read_text())


@app.train()
def train(message, context):
    number = message.content["config"]["server-round"]
    if number == 2 and not (HOME / "go").exists():
        (HOME / "seen.json").write_text("{}")
        time.sleep(3600)
    in_state = context.state["count"]["0"].numpy() + 1 if "count" in context.state else np.ones(1)
    context.state["count"] = ArrayRecord([in_state])
    in_file = int((FOLDER / f"{number - 1}.txt").read_text()) + STEP if number > 1 else STEP
    (FOLDER / f"{number}.txt").write_text(str(in_file))
    (FOLDER / f"{number - 2}.txt").unlink(missing_ok=True)
    added = np.float32(in_state[0] + in_file)
    arrays = {name: Array(array.numpy() + added) for name, array in message.content["arrays"].items()}
    content = RecordDict({"arrays": ArrayRecord(arrays), "metrics": MetricRecord({"num-examples": 10})})
    return Message(content, reply_to=message)
'''

JOINING = ("agent.key-kept", "agent.join-answered", "agent.identity-written", "agent.joined")
STARTING = ("agent.app-kept", "agent.client-certified", "agent.client-starts", "client.app-loaded")
ANSWERING = (
    "client.message-taken",
    "client.app-answered",
    "client.state-written",
    "client.reply-written",
    "client.commit-written",
    "client.reply-begins",
    "client.reply-confirmed",
    "client.kept-removed",
)
AGGREGATING = (
    "aggregator.batch-sent",
    "aggregator.reply-received",
    "aggregator.reply-confirmed",
    "aggregator.batch-closed",
)
HELD = "the app waits in round 2"
"""At this moment nothing is being written, so each file must be synced or declared disposable."""

RELEASE = {"release": {"arrays": ["*"], "replyIntervalSeconds": 1}}


class Run:
    """One training on a disk that loses power. The edge's files and its owner's results are in `volume`."""

    def __init__(self, place: Path, hub: sites.Hub, site: sites.Site, code: power_cuts.Code, disk) -> None:
        self.hub, self.site, self._code, self._disk = hub, site, code, disk
        self.volume = place / "volume"

    def declare(self, dataset: dict, rule: dict) -> None:
        """Write the owner's files before the first join, as an editor that syncs does."""
        resources = self.volume / "edge" / "resources"
        resources.mkdir(parents=True)
        self.site.directory.symlink_to(resources.parent)
        federations.write_yaml(resources / "data.yaml", dataset)
        federations.write_yaml(resources / "rules.yaml", federations.policy([rule]))
        sync_stamps.sync_tree(self.volume)
        if isinstance(self._disk, power_cuts.XfsDisk):
            os.sync()

    def cut_at(self, moments: tuple[str, ...], clients: int = 1) -> None:
        """Join, lose power at each of the moments, and wait for the end of the training."""
        self._code.plan(moments[0])
        self.site.start(self.hub.invitation(), variables=self._code.variables)
        self.site.until((self.site.directory / "config.json").exists)
        for moment, following in zip(moments, (*moments[1:], ""), strict=True):
            if moment.startswith("aggregator."):
                aggregator = power_cuts.stop_aggregator(self.site, self._disk, self.hub)
                self._code.plan(following)
                os.kill(aggregator, signal.SIGKILL)
                self.site.until(lambda pid=aggregator: not Path(f"/proc/{pid}").exists())
                continue
            waiting = self.site.held(clients) if moment == HELD else []
            if waiting:
                for directory in (self.volume, self.hub.place / "aggregators"):
                    self._disk.check(directory)
            else:
                power_cuts.wait_for_edge(self.site)
            power_cuts.cut_edge(self.site, self._disk, self.volume)
            for home in waiting:
                durable.replace(home / "go", b"")
            self._code.plan(following)
            self.site.boot(self._code.variables)
        self.site.until(lambda: self.hub.status()["phase"] in ("Completed", "Failed"))
        assert self.hub.status()["phase"] == "Completed", self.hub.status()
        assert "may differ" not in str(self.hub.entry())
        self.site.hanse("audit", "verify")

    def cut_after_the_end(self) -> None:
        power_cuts.cut_edge(self.site, self._disk, self.volume)
        if isinstance(self._disk, power_cuts.StampedDisk):
            self._disk.stop(self.hub.place / "models")


@contextlib.contextmanager
def running(place: Path, patch: pytest.MonkeyPatch, rounds: int, *, on_xfs: bool = False) -> Iterator[Run]:
    code = power_cuts.Code(place / "code", stamps=not on_xfs)
    patch.delenv(forkserver.VARIABLE, raising=False)
    patch.setenv("PYTHONPATH", code.variables["PYTHONPATH"])  # for the aggregator
    (place / "data").mkdir()
    scenario = sites.write_training(place / "scenario", rounds=rounds, client_app=APP)
    with contextlib.ExitStack() as stack:
        if on_xfs:
            disk = stack.enter_context(
                contextlib.closing(power_cuts.XfsDisk(place / "xfs", place / "volume"))
            )
        else:
            disk = power_cuts.StampedDisk()
            patch.setattr(os, "fsync", sync_stamps.sync)  # the coordinator writes the aggregator's settings
            (place / "volume").mkdir()
        hub, site = stack.enter_context(sites.federation(place, scenario))
        try:
            yield Run(place, hub, site, code, disk)
        finally:
            site.end(signal.SIGKILL)  # after a failure, it may be stopped


def train_through(place: Path, patch: pytest.MonkeyPatch, moments: tuple, rule: dict, **options) -> None:
    rounds = 2 * sum(moment not in JOINING + STARTING for moment in moments)
    with running(place, patch, rounds, **options) as run:
        dataset = federations.dataset(place / "data", {})
        dataset["spec"]["results"] = {"hostPath": {"path": str(run.volume / "results")}}
        (run.volume / "results").mkdir()
        run.declare(dataset, federations.allow_all() | rule)
        run.cut_at(moments)
        run.cut_after_the_end()
        results = run.volume / "results" / federations.NAMESPACE / federations.NAME
        counts = {path.stem: path.read_text() for path in (results / "files" / "counts").glob("*.txt")}
        assert counts == {str(number): str(number) for number in range(1, rounds + 1)}
        assert np.load(results / "state" / "count.npz")["0"].tolist() == [rounds]
        assert load_file(run.hub.model())["bias"].tolist() == [rounds * (rounds + 1)] * 3


@pytest.mark.promise("An edge and an aggregator that lose power finish with the undisturbed model")
@pytest.mark.parametrize(
    ("moments", "rule"),
    [
        pytest.param(
            (HELD, "client.commit-written", "aggregator.reply-confirmed"),
            {},
            id="short",
        ),
        pytest.param((HELD, "client.reply-confirmed"), RELEASE, id="short-release"),
        pytest.param(
            (*JOINING, *STARTING, HELD, *ANSWERING, *AGGREGATING), {}, id="long", marks=pytest.mark.full
        ),
        pytest.param((*STARTING, HELD, *ANSWERING), RELEASE, id="long-release", marks=pytest.mark.full),
    ],
)
def test_each_file_is_synced_or_disposable(tmp_path_factory, monkeypatch, moments: tuple, rule: dict) -> None:
    train_through(tmp_path_factory.mktemp("m"), monkeypatch, moments, rule)


@pytest.mark.full
def test_an_edge_on_xfs_is_cut_from_its_join_to_the_end(tmp_path_factory, monkeypatch) -> None:
    train_through(
        tmp_path_factory.mktemp("m"), monkeypatch, (*JOINING, *STARTING, HELD, *ANSWERING), {}, on_xfs=True
    )


def test_a_private_dataset_keeps_its_charges(tmp_path_factory, monkeypatch) -> None:
    place = tmp_path_factory.mktemp("m")
    with running(place, monkeypatch, rounds=2) as run:
        (place / "data" / "visits.csv").write_text(private_data.TABLE)
        dataset = federations.dataset(place / "data", {"table": "$(MOUNT_PATH)/visits.csv"})
        privacy = {"recordKey": "patient", "parts": 2, "replyTime": "WhenReady", "turnSeconds": 600}
        dataset["spec"]["privacy"] = privacy
        run.declare(dataset, federations.allow_all())
        run.cut_at((HELD,), clients=2)

        def read_budget() -> tuple[str, str]:
            (budget,) = run.site.document("datasets", "budget")
            return budget["spentEpsilon"], budget["leftEpsilon"]

        run.site.until(lambda: read_budget() == ("2.83", "0.83"))  # of epsilon 3, as without a cut
