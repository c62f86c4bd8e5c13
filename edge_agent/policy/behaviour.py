"""Defines what decides the behaviour of a client or a model server. Pure.

An approval covers all `PARTS`. Terminal, page and `hanse policy test` show them from this table.

The app's digest, and so a signature, covers the app's source and its lock. The lock names each package and
declared file by hash. `federation.apps.hidden_code` refuses other code in an app, and `packages.fromHub`
limits the packages that nobody vouches for. A rule with digests or signers also refuses each other part that
names code, unless the rule names that too. It leaves the settings to the hub, unless it has `runConfig`.

Each field of an assignment declares its term, or why it needs none (`federation.wire.messages.assignments`).
Each field of a served model is in `PARTS` or in `HARMLESS`.
"""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Mapping

from federation.api.owner_rules import approvals, statements


@dataclasses.dataclass(frozen=True, slots=True)
class Part:
    """Describes one line of a review.

    term: the field of `approvals.Terms`. if_empty: what to show then; empty: nothing.

    is_verbatim: it is shown as code.
    """

    term: str
    label: str
    if_empty: str = ""
    is_verbatim: bool = False


PARTS = (
    Part("purpose", "Purpose", "not stated"),
    Part("creator", "Creator", "not recorded"),
    Part("dataset", "Dataset"),
    Part("app_digest", "App", "installed in the image", is_verbatim=True),
    Part("client_app", "ClientApp", is_verbatim=True),
    Part("predictor", "Predictor", is_verbatim=True),
    Part("image", "Image", "your edge's own", is_verbatim=True),
    Part("run_config", "Run config", "the app's defaults, in pyproject.toml", is_verbatim=True),
    Part("strategy", "Strategy", "the app's own ServerApp"),
    Part("rounds", "Rounds", "not stated"),
    Part(
        "privacy",
        "Privacy",
        "no secure aggregation or noise requested; your rules still apply",
        is_verbatim=True,
    ),
    Part("project", "Project"),
    Part("statement", "Varied", is_verbatim=True),
)

_RESOURCES = "The rule's limits bound it."
_SCALE = "It changes how many pods answer, and not their code."

HARMLESS: Mapping[str, str] = {
    "limits": _RESOURCES,
    "requests": _RESOURCES,
    "name": "A model service's own name selects no code.",
    "version": "It selects weights, which are input like the ServerApp's messages.",
    "rollout": "It selects which stored version answers.",
    "needs_comparison": "It only keeps a version from answering.",
    "is_pinned": "It selects which stored version answers afterwards.",
    "versions": "The policy decides about each version's image before it runs. The rest only causes a fetch.",
    "trial_version": "It selects weights, which are input like the ServerApp's messages.",
    "trial_app_digest": "The policy decides about the trial's code like that of any version, before it runs.",
    "minimum_replicas": _SCALE,
    "maximum_replicas": _SCALE,
    "cpu_utilization": _SCALE,
}
"""Why a field of a served model needs no approval."""


def list_shown_parts(terms: approvals.Terms) -> list[tuple[Part, str]]:
    """Return the parts that a review shows, each with its value. An empty value stands for `if_empty`."""
    varied = _describe_varied(terms.statement) if terms.statement else ""  # the review has the rest in words
    values = (
        (part, varied if part.term == "statement" else str(getattr(terms, part.term) or "")) for part in PARTS
    )
    return [(part, "" if value == "{}" else value) for part, value in values if value or part.if_empty]


def _describe_varied(statement: statements.Statement) -> str:
    """Return every choice in full, because a setting can select columns and rows."""
    ranges = (
        f"{json.dumps(bounds.name)} from {bounds.minimum or '-infinity'} to {bounds.maximum or 'infinity'}"
        for bounds in statement.ranges
    )
    choices = (f"{json.dumps(choice.name)} in {json.dumps(choice.values)}" for choice in statement.choices)
    return "; ".join([*ranges, *choices])
