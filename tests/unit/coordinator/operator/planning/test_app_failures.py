"""The way of a ClientApp's exception from the aggregator to status, Events and `hanse watch`."""

import dataclasses
import json
from typing import Any

import scene

from coordinator.aggregator import final_report, progress_collector
from coordinator.aggregator.rounds import instructions
from coordinator.models.training_view import Training
from coordinator.operator.planning import snapshot, status_events
from federation.api.statuses import reasons
from federation.api.training import read_status
from hanse.cli.training import watch
from hanse.common.session.session import Session
from hanse.hub import trainings

SITES = ("bonn", "kiel", "ulm")
TRACEBACK = ('  File "ward/task.py", line 9, in load', "    rows[column]", "KeyError: 'age'")
ERROR = "ward/task.py:9: KeyError: 'age'"


def report_error(collector: progress_collector.Collector, site: str, text: str) -> None:
    report = instructions.ReportCluster(
        node=1,
        cluster=site,
        state=reasons.ClusterState.READY,
        reason="ClientAppFailed",
        message=text,
        round=1,
    )
    collector.on_cluster_report(report, scene.NOW)


def two_sites_fail() -> progress_collector.Collector:
    collector = progress_collector.Collector()
    for site in SITES[:2] * 2:
        collector.on_client_log(site, TRACEBACK)
        report_error(collector, site, "error 2: <class 'KeyError'>:<''age''>")
    return collector


def status_with(finished: final_report.Finished | None) -> dict[str, Any]:
    progress = dataclasses.replace(two_sites_fail().report(), round=1, finished=finished)
    aggregator = snapshot.Aggregator(started=True, address="127.0.0.1:1", server_name="s", progress=progress)
    return scene.rendered(
        scene.snap(*map(scene.cluster, SITES), reports=scene.running(*SITES), aggregator=aggregator)
    )


def test_a_running_training_has_one_traceback_and_one_warning() -> None:
    status = status_with(None)

    assert [entry["message"].split("\n")[0] for entry in status["clusters"][:2]] == [f"{ERROR}."] * 2
    assert json.dumps(status).count("rows[column]") == 1
    warnings = [
        event.message
        for event in status_events.between(read_status({}), read_status(status))
        if event.warning
    ]
    assert warnings == [f"The ClientApp failed at bonn, kiel: {ERROR}"]
    assert status_events.between(read_status(status), read_status(status)) == ()


def test_a_failed_training_has_its_cause_once() -> None:
    status = status_with(final_report.build("ClientAppFailed", "Too few replied.", (f"bonn, kiel: {ERROR}",)))

    assert (
        sum(ERROR in event.message for event in status_events.between(read_status({}), read_status(status)))
        == 1
    )
    assert trainings.ending(Session(), Training({"metadata": {"name": "ward"}, "status": status}))[3:-2] == [
        "The ClientApp failed at bonn, kiel:",
        *TRACEBACK[:2],
        "  KeyError: 'age'",
    ]
    assert ERROR in watch.summary(Training({"status": status}))["message"]


def test_errors_of_clients_come_before_the_exception_that_they_cause_at_the_hub() -> None:
    traceback = ('  File "ward/server.py", line 3, in main', "    reply.content", "ValueError: no content")
    status = status_with(final_report.build("ServerAppFailed", "The ServerApp raised ValueError.", traceback))

    training = Training({"metadata": {"name": "ward"}, "status": status})
    headline, *errors = (line for line in trainings.ending(Session(), training) if "Error: " in line)
    assert "The ClientApp failed at bonn, kiel: ward/task.py:9: KeyError: 'age'." in headline
    assert errors == ["  KeyError: 'age'", "  ValueError: no content"]


def test_an_error_does_not_inherit_an_earlier_traceback() -> None:
    collector = two_sites_fail()
    report_error(collector, "bonn", "error 2: the ClientApp returned NoneType")

    assert collector.report().clusters["bonn"].message == "the ClientApp returned NoneType"
