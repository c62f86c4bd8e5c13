"""Decides whose a client's saved state is, on a cluster and on a machine. Pure.

State is stored by the assignment's uid, and the hub chooses that. An app can write rows and code into its
state. So the state must not reach another dataset, whose rule may release more, or another app, which the
owner may have reviewed. An honest hub changes neither after a training has begun.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping

from edge_agent.agent.clients import client_workloads
from federation.wire.messages import assignments

CODE_LABEL = "hanse.dev/code"

Owner = Mapping[str, str]
"""Labels that are stored with the state."""


def describe(assignment: assignments.Checked) -> Owner:
    """Return the owner of what this assignment's client saves. An upgrade of the edge does not change it."""
    code = [assignment.training, assignment.proven_digest, assignment.client_app, assignment.image]
    digest = hashlib.sha256(json.dumps(code).encode()).hexdigest()[:40]  # a label has at most 63 characters
    return {**client_workloads.make_labels(assignment), CODE_LABEL: digest}


def is_foreign(recorded: Owner, asking: Owner) -> bool:
    """Whether the state must be deleted first. What an earlier version did not record counts as equal."""
    return any(recorded.get(label, value) != value for label, value in asking.items())
