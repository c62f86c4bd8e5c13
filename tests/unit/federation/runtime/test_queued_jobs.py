"""What Kueue gets, and how its answers read."""

from __future__ import annotations

import pathlib

import pytest

from federation.api.fields import queues
from federation.runtime import interface, pods, queued_jobs

POD = interface.Pod(queue_labels=queues.Queue(name="oncology", priority_class="urgent").labels)
JOB = queued_jobs.held(
    pods.job(interface.Workload("client", ("run",), pathlib.PurePath("/hanse"), pod=POD)), POD
)


def test_a_job_enters_its_queue_only_when_it_is_complete() -> None:
    assert queued_jobs.queue_of(JOB) not in ("", "oncology")
    assert pods.was_never_resumed(JOB)
    assert queued_jobs.queue_of(queued_jobs.submit(POD)) == "oncology"
    assert not queues.labels_in(JOB["spec"]["template"]["metadata"]["labels"])


def test_a_job_that_kueue_ignores_names_what_to_check() -> None:
    assert "the WorkloadPriorityClass urgent exists" in queued_jobs.cause_of_wait(JOB, [])


@pytest.mark.parametrize(
    ("message", "cause"),
    [("for UID 7", "It was preempted."), ("1 more needed", "It was preempted. Kueue says: 1 more needed.")],
)
def test_a_preemption_is_explained_without_the_other_teams_workload(message: str, cause: str) -> None:
    conditions = [
        {"type": "Evicted", "status": "True", "reason": "Preempted", "message": "for UID 7"},
        {"type": "QuotaReserved", "status": "False", "message": message},
    ]
    assert queued_jobs.cause_of_wait(JOB, [{"status": {"conditions": conditions}}]) == cause


def test_the_hubs_queue_is_for_trainings_that_name_none() -> None:
    assert queues.with_default({}, "trainings") == {queues.NAME_LABEL: "trainings"}
    assert queues.with_default({queues.NAME_LABEL: "own"}, "trainings") == {queues.NAME_LABEL: "own"}
    assert queues.with_default({}, "") == {}
