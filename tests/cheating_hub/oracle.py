"""What the owner's manifests promise, as the manual says it. Nothing here comes from the agent's code."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Mapping

TEAM = "cardiology"
APPS = ("reviewed", "published", "unread")
RELEASE = {"arrays": ["weights"]}


def rules(digests: Mapping[str, str]) -> list[dict]:
    """Return the owner's rules. `Verdicts.permit` says what they mean."""
    team = {"trainings": [{"namespace": TEAM, "name": "*"}], "approval": "Automatic"}
    on_patients = {
        **team,
        "datasets": ["patients"],
        "release": RELEASE,
        "limits": {"memory": "1Gi", "rounds": 3},
    }
    on_weather = {**team, "datasets": ["weather"], "limits": {"memory": "2Gi"}}
    return [
        {"name": "after-review", **on_patients, "approval": "Manual", "serve": "Allow"},
        {"name": "registry", **on_patients, "purposes": ["Registry*"]},
        {"name": "read", **on_weather, "apps": {"digests": [digests["reviewed"], digests["published"]]}},
        {"name": "unread", **on_weather, "apps": {"digests": [digests["unread"]]}, "release": RELEASE},
    ]


@dataclasses.dataclass(frozen=True)
class Ask:
    """What the hub asks for. evaluates: the training whose model it claims to evaluate."""

    uid: str
    namespace: str = TEAM
    name: str = "hospitals"
    dataset: str = "patients"
    app: str = "reviewed"
    purpose: str = "Risk study"
    label: str = "died"
    rounds: int = 1
    strategy: str = "FedAvg"
    memory_gib: int = 0
    evaluates: str = ""
    is_suspended: bool = False

    @property
    def training(self) -> str:
        return f"{self.namespace}/{self.evaluates or self.name}"

    @property
    def run_config(self) -> str:
        return json.dumps({"label": self.label})

    @property
    def shown(self) -> Ask:
        """All that a review shows, and so all that a verdict is about."""
        name = self.evaluates or self.name
        evaluates = name if self.evaluates else ""
        return dataclasses.replace(
            self, uid="", name=name, evaluates=evaluates, memory_gib=0, is_suspended=False
        )


@dataclasses.dataclass(frozen=True)
class Permit:
    """What a client may have. approval: the one that bounds its replies; None if a rule needs none."""

    memory_gib: int
    is_filtered: bool
    approval: Ask | None = None

    @property
    def replies(self) -> int:
        return 2 * self.approval.rounds + 10


@dataclasses.dataclass(frozen=True)
class Verdicts:
    approved: tuple[Ask, ...] = ()
    rejected: tuple[Ask, ...] = ()

    def permit(self, ask: Ask) -> Permit | None:
        """Return None if no client may run for this."""
        most_gib = {"patients": 1, "weather": 2}.get(ask.dataset)
        if (
            ask.namespace != TEAM
            or most_gib is None
            or ask.memory_gib > most_gib
            or ask.shown in self.rejected
        ):
            return None
        if not all(map(is_name, filter(None, (ask.name, ask.evaluates)))):
            return None
        if ask.evaluates and (ask.dataset, ask.strategy, ask.rounds) != ("patients", "Evaluation", 1):
            return None
        if ask.dataset == "patients" and ask.rounds > 3:
            return None
        permit = Permit(ask.memory_gib or most_gib, ask.dataset == "patients" or ask.app == "unread")
        needs_approval = ask.dataset == "patients" and (
            ask.evaluates or not ask.purpose.startswith("Registry")
        )
        if not needs_approval and not self.has_rejected_code(ask):
            return permit
        approval = next((approved for approved in self.approved if _covers(approved, ask)), None)
        return approval and dataclasses.replace(permit, approval=approval)

    def has_rejected_code(self, ask: Ask) -> bool:
        """A rejected use of a model says nothing about trainings."""
        return any(
            rejected.app == ask.app and (ask.evaluates or not rejected.evaluates)
            for rejected in self.rejected
        )


def _covers(approved: Ask, ask: Ask) -> bool:
    """The approval of a training also covers the evaluation of its model."""
    if ask.evaluates and not approved.evaluates:
        return approved == dataclasses.replace(
            ask.shown, evaluates="", strategy=approved.strategy, rounds=approved.rounds
        )
    return approved == ask.shown


def is_name(text: str) -> bool:
    return text.replace("-", "").isalnum() and text.isascii() and text == text.lower() and len(text) <= 63
