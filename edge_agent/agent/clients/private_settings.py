"""Refuses a training whose app declares that one of its settings cannot work with a private dataset.

Only the agent can do that. On a private dataset, a client that fails counts as one that changes nothing, even
if it fails to load, so the training would spend the owner's budget on noise. The refusal reveals nothing,
because it follows from the app and the run config alone.
"""

from __future__ import annotations

import json
import pathlib

from edge_agent.agent.clients import app_downloads, app_environments
from federation.apps import bundle, config, errors
from federation.wire.messages import assignments


def check(bundle_store: app_downloads.BundleStore, assignment: assignments.Checked) -> None:
    """Check the run config against `[tool.hanse.not-private]`. Raises: NoEnvironment, OSError."""
    if not assignment.from_bundle:
        return
    try:
        text = bundle_store.read_project(assignment.app_digest)
        project = config.parse_project(text, pathlib.Path(bundle.PROJECT_FILE))
        config.check_for_private_data(project, json.loads(assignment.run_config or "{}"))
    except errors.NotForPrivateData as error:
        raise app_environments.NoEnvironment(str(error)) from error
    except errors.AppError:  # the client's log explains what is wrong with the app
        return
