"""Imported by the session's fork server, so that its forks do not each repeat this work."""

import cryptography.hazmat.backends.openssl  # noqa: F401
import fsspec.implementations.local  # noqa: F401
import matplotlib.pyplot  # noqa: F401, ICN001

import coordinator.operator.app  # noqa: F401
import edge_agent.fetch.storage
import edge_agent.gate.filtering.session
import edge_agent.gate.masking.steps
import edge_agent.gate.privacy.step  # noqa: F401
import hanse.simulation.local.engine  # noqa: F401
from federation.api.schemas import validation
from hanse.cli import root
from tests.process import federations, running

for name, entry in root.COMMANDS.items():
    entry.load(name)

# A process's first validation builds the parser of CEL, which takes longer than a small training.
for manifest in (
    federations.training_manifest(),
    federations.dataset(running.ROOT, {}),
    federations.policy([federations.allow_all()]),
):
    validation.parse(manifest, "preload")
