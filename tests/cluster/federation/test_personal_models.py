"""Two edges serve one version, each with the state that its own evaluation has left."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import pytest

from tests.cluster.conftest import print_step
from tests.cluster.federation import conftest, packaged_app
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, eventually
from tests.cluster.federation.versioned_services import (
    AT_EDGE,
    NAME,
    await_status,
    read_answers,
    start_requests,
)
from tests.fakes import personal_app

pytestmark = [pytest.mark.cluster, pytest.mark.full]

COLD, WARM = EDGES = ("kiruna", "sevilla")
ROWS = {COLD: [-30, -28, -21, -35, -12, -29, -25, -20], WARM: [31, 44, 35, 30, 32, 41, 38, 33]}
LATER_ROWS = ROWS | {COLD: [-30, -28, -21, -35, -12, -23, -25, -20]}


@pytest.fixture
def sites(machine: object, kubectl: Path) -> Iterator[Clusters]:
    yield from conftest.federated("personal", EDGES, kubectl)


def offer(sites: Clusters, rows: Mapping[str, Sequence[float]]) -> None:
    for edge in EDGES:
        rules = [{"name": "all", "datasets": [NAME], "serve": "Allow"}]
        sites.offer(edge, NAME, files={"rows.csv": personal_app.to_text(rows[edge])}, rules=rules)


def await_answers(sites: Clusters, version: int, rows: Mapping[str, Sequence[float]]) -> None:
    """Wait for new answers that are those of the plain loop. A version's weight is its number."""
    expected = {edge: personal_app.compute_answer(rows[edge], version) for edge in EDGES} | {HUB: version}
    for place, value in expected.items():
        earlier = len(read_answers(sites, place))

        def has_it(place: str = place, value: float = value, earlier: int = earlier) -> bool:
            answers = [line.split() for line in read_answers(sites, place)[earlier:][-3:]]
            return len(answers) == 3 and all(
                words[0] == str(version) and float(words[1]) == pytest.approx(value) for words in answers
            )

        eventually(has_it, lambda place=place: f"{expected}; {place}: {read_answers(sites, place)[-3:]}")
    print_step(NAME, f"version {version} answers {expected}")


def pin(sites: Clusters, version: str | None) -> None:
    change = json.dumps({"spec": {"model": {"version": version}}})
    sites.kubectl(HUB, "patch", "modelservice", NAME, "-n", NAMESPACE, "--type=merge", "-p", change)


@pytest.mark.promise("An edge serves a version with the state that its evaluation of that version left")
def test_each_edge_keeps_its_state_through_a_rejection_a_pin_and_an_offline_restart(sites: Clusters) -> None:
    with sites.logs_after_a_failure():
        offer(sites, ROWS)
        app = {"client_app": personal_app.CLIENT_APP, "pyproject": personal_app.PYPROJECT}
        run_config = {"fraction-evaluate": 0.0}  # so only the edges can reject a version
        sites.train(NAME, run_config=run_config, retrainPolicy="OnChange", model={"keepRounds": 9}, **app)
        spec = {"model": {"training": NAME}, "clusters": {}, "rollout": {"metric": "error", "mode": "Min"}}
        spec |= {"allowedNamespaces": ["ward"], "resources": {"requests": {"cpu": "50m"}}}
        sites.apply(HUB, packaged_app.resource("ModelService", NAME, spec))
        await_status(sites, "Serving", "2", EDGES)
        for place in (HUB, *EDGES):
            start_requests(sites, place)
        await_answers(sites, 2, ROWS)

        # With other rows, a second fit of version 2 would show in its answers.
        offer(sites, LATER_ROWS)
        sites.change(NAME, {"spec": {"app": {"runConfig": {"rounds": 1}}}})
        await_status(sites, "KeptOlderVersion", "2", ())  # no edge serves the offered version
        await_answers(sites, 2, ROWS)

        pin(sites, "1")
        await_answers(sites, 1, LATER_ROWS)
        pin(sites, None)
        await_answers(sites, 2, ROWS)

        sites.lab.cut(COLD)
        sites.kubectl(COLD, "delete", "pods", "-n", "hanse", "--all")
        await_answers(sites, 2, ROWS)
        sites.lab.restore(COLD)

        # The step with which an owner erases the state.
        sites.kubectl(COLD, "delete", "pvc", f"{AT_EDGE}-models", "-n", "hanse", "--wait=false")
        await_answers(sites, 2, LATER_ROWS)
