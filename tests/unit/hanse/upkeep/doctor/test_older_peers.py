"""Before an upgrade to 0.14, doctor lists what the new hub would refuse."""

import pytest

from hanse.upkeep.doctor import findings, older_peers


def edge(name: str, version: str, acceptance: str = "Accepted") -> dict:
    return {
        "metadata": {"name": name},
        "spec": {"acceptance": acceptance},
        "status": {"agent": {"version": version}},
    }


def training(name: str, phase: str, image: str = "", *, is_outdated: bool = False) -> dict:
    conditions = [{"type": "UpToDate", "status": "False", "reason": "OlderAggregator"}] if is_outdated else []
    return {
        "metadata": {"namespace": "cardiology", "name": name},
        "spec": {"server": {"image": image}} if image else {},
        "status": {"phase": phase, "conditions": conditions},
    }


def service(name: str, *, at_edges: bool = True, **images: str) -> dict:
    models = {
        field: {"version": str(number), "image": image}
        for number, (field, image) in enumerate(images.items(), 1)
    }
    return {
        "metadata": {"namespace": "cardiology", "name": name},
        "spec": {"clusters": {}} if at_edges else {},
        "status": models,
    }


def judge(hub="0.13.0", clusters=(), trainings=(), services=()) -> list[tuple[findings.Result, str]]:
    return [
        (finding.result, finding.text.partition(": ")[2] or finding.text)
        for finding in older_peers.judge(hub, clusters, trainings, services)
    ]


def test_members_with_an_older_agent_are_listed_with_their_versions() -> None:
    clusters = [
        edge("basel", "0.12.0"),
        edge("bern", "0.13.0"),
        edge("chur", "0.9.0", "Pending"),
        edge("geneva", "0.2.0", "Expelled"),
        {"metadata": {"name": "invited"}, "spec": {}},
    ]
    assert judge(clusters=clusters) == [(findings.Result.FAILED, "basel (0.12.0), chur (0.9.0)")]


def test_unfinished_trainings_with_an_older_aggregator_or_image_are_listed() -> None:
    trainings = [
        training("running", "Running", is_outdated=True),
        training("current", "Running"),
        training(
            "pinned", "Suspended", "registry.example:5000/hanse/aggregator-torch:0.12.0-3fa9c1d2e4b5-amd64"
        ),
        training("pinned-well", "Running", "hanse/aggregator-sklearn:0.13.0"),
        training("ended", "Completed", "hanse/aggregator-torch:0.9.0"),
    ]
    assert judge(trainings=trainings) == [(findings.Result.FAILED, "cardiology/pinned, cardiology/running")]


def test_aggregator_of_the_previous_version_is_not_listed_after_the_upgrade() -> None:
    assert judge("0.14.0", trainings=[training("running", "Running", "team/own:1", is_outdated=True)]) == []


def test_versions_that_edges_serve_from_an_older_image_are_listed() -> None:
    old, new = "hanse/aggregator-torch:0.10.0", "hanse/aggregator-torch:0.13.0"
    services = [service("risk", accepted=old, offered=new), service("central", at_edges=False, model=old)]
    assert judge(services=services) == [(findings.Result.FAILED, "cardiology/risk version 1")]


@pytest.mark.parametrize(
    "image", ["team/own-app:0.3.0", "hanse/aggregator-torch:latest", "hanse/coordinator@sha256:ab"]
)
def test_image_whose_tag_shows_no_version_of_hanse_is_reported_as_unknown(image: str) -> None:
    ((result, message),) = judge(trainings=[training("own", "Running", image)])
    assert result is findings.Result.WARNING and message.endswith("unknown for cardiology/own")
