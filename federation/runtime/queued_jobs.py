"""Hands Jobs to Kueue, and explains their state. Pure.

Kueue resumes a Job when its queue has quota, and suspends it again to preempt it. The Job stays meanwhile, so
it keeps its place in the queue. Hanse never resumes such a Job.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from federation.api import sentences
from federation.api.fields import queues
from federation.api.statuses import conditions
from federation.api.text import untrusted_text
from federation.kube import kinds
from federation.runtime import interface, pod_states

Object = Mapping[str, Any]

WORKLOAD_KINDS = tuple(
    kinds.Kind("kueue.x-k8s.io", version, "Workload", "workloads") for version in ("v1beta2", "v1beta1")
)
"""Kueue's record of a Job, with the cause of its wait. The newest version comes first."""
JOB_UID_LABEL = "kueue.x-k8s.io/job-uid"

SUBMITTED_ANNOTATION = "hanse.dev/queued"
"""On a Job whose objects all exist, and which is left to Kueue."""

_NO_QUEUE = "hanse-job-is-incomplete"
"""A new Job is in this queue, which does not exist, until it has its NetworkPolicy. Without any queue, Kueue
would put it into the namespace's default queue.
"""

_RESERVATION_GATE = {"name": "hanse.dev/reserves-quota"}
_JOB_TRACKING = "batch.kubernetes.io/job-tracking"


def held(job: dict[str, Any], pod: interface.Pod) -> dict[str, Any]:
    """Return a new Job that Kueue cannot admit before `submit`.

    The labels are only on the Job. On its pods, Kueue could count them a second time.
    """
    labels = {**job["metadata"]["labels"], **pod.queue_labels}
    if queues.NAME_LABEL in labels:
        labels[queues.NAME_LABEL] = _NO_QUEUE
    spec = job["spec"]
    if pod.reserved_pods:
        gated = spec["template"]["spec"] | {"schedulingGates": [_RESERVATION_GATE]}
        counts = {"parallelism": pod.reserved_pods, "completions": pod.reserved_pods}
        spec = spec | counts | {"template": spec["template"] | {"spec": gated}}
    return job | {"metadata": job["metadata"] | {"labels": labels}, "spec": spec}


def submit(pod: interface.Pod) -> dict[str, Any]:
    """Return the merge patch that lets Kueue admit a Job."""
    return {"metadata": {"labels": dict(pod.queue_labels), "annotations": {SUBMITTED_ANNOTATION: "true"}}}


def queue_of(job: Object) -> str:
    """Return the name of the Job's LocalQueue; empty without a queue."""
    return str((job["metadata"].get("labels") or {}).get(queues.NAME_LABEL) or "")


def is_submitted(job: Object) -> bool:
    return SUBMITTED_ANNOTATION in (job["metadata"].get("annotations") or {})


def is_waiting(job: Object) -> bool:
    return is_submitted(job) and bool(job["spec"].get("suspend"))


def own_pod(job: Object, pod: dict[str, Any] | None) -> dict[str, Any] | None:
    """Return the pod if its state is the workload's. The end of a preempted pod is not.

    The watches of Jobs and pods have no common order, so the pod itself must show a preemption. The Job
    controller removes its finalizer before it deletes the pod of a suspended Job.
    """
    if pod is None or not is_submitted(job):
        return pod
    metadata = pod["metadata"]
    is_preempted = metadata.get("deletionTimestamp") and _JOB_TRACKING not in metadata.get("finalizers", ())
    return None if is_preempted or _is_reservation(job) else pod


def state_of(job: Object, pod_state: pod_states.State, cause: str) -> pod_states.State:
    """Return a workload's state, given that of `own_pod`. cause: see `cause_of_wait`; may be empty."""
    if not is_submitted(job) or isinstance(pod_state, pod_states.Ended):
        return pod_state
    if is_waiting(job):
        message = f"It waits for quota in the queue {queue_of(job)}, and starts when Kueue admits it. {cause}"
        return pod_states.Waiting(interface.WAITING_FOR_QUOTA, message.strip())
    if _is_reservation(job):
        return pod_states.Running("")
    if isinstance(pod_state, pod_states.Accepted):
        return pod_states.Waiting(
            interface.WAITING_FOR_QUOTA, "Kueue has admitted it, and its pod is starting."
        )
    return pod_state


def placeholders_to_mark(job: Object, pods: Sequence[Object]) -> list[str]:
    """Return the names of a reservation's pods that need `mark_ready`.

    These pods only hold quota, and no kubelet ever sees them. Kueue evicts a Job whose pods do not become
    ready (`waitForPodsReady`, by default after 30 minutes since version 0.19). Pods that ran would take the
    nodes' resources a second time.
    """
    if not (is_submitted(job) and _is_reservation(job)):
        return []
    return [
        pod["metadata"]["name"]
        for pod in pods
        if "deletionTimestamp" not in pod["metadata"] and not conditions.is_true(pod, "Ready")
    ]


def mark_ready() -> dict[str, Any]:
    """Return the merge patch for a placeholder's status. It replaces all conditions."""
    gated = {"type": "PodScheduled", "status": "False", "reason": "SchedulingGated"}
    return {"status": {"conditions": [gated, {"type": "Ready", "status": "True", "reason": "HoldsQuota"}]}}


def cause_of_wait(job: Object, workloads: Sequence[Object]) -> str:
    """Return what Kueue says about a Job that waits. workloads: Kueue's records of this Job."""
    if not workloads:
        priority = job["metadata"]["labels"].get(queues.PRIORITY_LABEL)
        check = f", and that the WorkloadPriorityClass {priority} exists" if priority else ""
        return f"Kueue has not taken its Job yet. Check that Kueue manages its namespace{check}."
    conditions = {entry["type"]: entry for entry in (workloads[0].get("status") or {}).get("conditions", ())}
    reserved, evicted = conditions.get("QuotaReserved", {}), conditions.get("Evicted", {})
    parts = []
    if evicted.get("status") == "True":
        is_preempted = evicted.get("reason") == "Preempted"
        parts.append("It was preempted." if is_preempted else f"It was evicted ({evicted.get('reason')}).")
    if reserved.get("status") == "False" and reserved.get("message") not in (
        None,
        "",
        evicted.get("message"),
    ):
        parts.append(sentences.sentence(f"Kueue says: {untrusted_text.text(reserved['message'], 500)}"))
    return " ".join(parts)


def _is_reservation(job: Object) -> bool:
    return _RESERVATION_GATE in job["spec"]["template"]["spec"].get("schedulingGates", ())
