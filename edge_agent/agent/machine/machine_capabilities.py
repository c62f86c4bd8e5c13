"""Refuses, before any approval or start, what a machine cannot run or enforce. Pure."""

from __future__ import annotations

import pydantic

from edge_agent.agent.clients import client_workloads
from edge_agent.policy import decision, rules
from federation.api import meta, sentences
from federation.api.statuses import reasons
from federation.wire.messages import assignments

_Reason = reasons.ClusterReason
_IN_CGROUPS = {"cpu", "memory"}


class Capabilities(pydantic.BaseModel, frozen=True):
    """Each problem is a sentence for the owner, or empty."""

    sandbox_problem: str = ""
    limits_problem: str = ""
    gpus: int = 0
    gpu_problem: str = ""
    gpu_finding: tuple[str, str] | None = None
    """The same as a fault and a next step. A status that 0.9.0 has stored has only the sentence."""

    def restrict(
        self, assignment: assignments.Assignment, decided: decision.Decision, eventual: decision.Decision
    ) -> decision.Decision:
        """Return `decided`, or a refusal. eventual: the decision after all waiting."""
        if not isinstance(eventual, decision.Allowed):
            return decided
        refusal = self._refusal(assignment, eventual)
        return decided if refusal is None else decision.Refused(refusal[0], eventual.rule, refusal[1])

    def _refusal(
        self, assignment: assignments.Assignment, allowed: decision.Allowed
    ) -> tuple[_Reason, str] | None:
        limits = client_workloads.compute_resources(assignment, allowed).limits
        gpus = meta.quantity(limits.get(rules.GPU_RESOURCE, "0"))
        if assignment.image or not assignment.from_bundle:
            return _Reason.IMAGE_NOT_ALLOWED, (
                "this edge is a machine, and runs no images; leave out spec.client.image, pack the app, and "
                "list its packages in pylock.toml"
            )
        if allowed.queue is not None:
            return _Reason.POLICY_DENIED, (
                f"this edge is a machine, and has no queues; ask its owner to correct rule {allowed.rule}"
            )
        if unknown := sorted(limits.keys() - _IN_CGROUPS - {rules.GPU_RESOURCE}):
            return _Reason.LIMIT_EXCEEDED, (
                f"this edge is a machine, and cannot give or limit {sentences.listed(unknown, 3)}; remove "
                "that from spec.client.resources"
            )
        if gpus > self.gpus or gpus != int(gpus):
            return _Reason.LIMIT_EXCEEDED, (
                f"the client needs {limits[rules.GPU_RESOURCE]} {rules.GPU_RESOURCE}, and this machine has "
                f"{self.gpus}; ask for fewer in spec.client.resources"
            )
        if self.limits_problem and (unenforced := sorted(limits.keys() & _IN_CGROUPS)):
            return _Reason.LIMIT_EXCEEDED, (
                f"the training or rule {allowed.rule} limits {sentences.listed(unenforced)}, and this "
                "machine cannot enforce that; its owner finds the cause with `hanse doctor`"
            )
        if self.sandbox_problem:
            return _Reason.CLIENT_START_FAILED, (
                "this machine cannot set up a sandbox; its owner finds the cause with `hanse doctor`"
            )
        if gpus and self.gpu_problem:
            return _Reason.GPU_NOT_USABLE, self.gpu_problem
        return None
