"""Names what Hanse itself has done that may have made an app fail, such as leaving out a file."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Sequence
from pathlib import Path

from federation.api.statuses import failure_text, failures, reasons
from federation.apps import bundle, config, errors
from hanse.apps.checks import script_checks
from hanse.results import outcomes
from hanse.simulation.local import scenario

# These libraries raise a general type, so only their words tell the cause.
_BUILT_FOR_NUMPY_1 = (
    failures.Raised("ValueError", "numpy.dtype size changed"),
    failures.Raised("ImportError", "numpy.core.multiarray failed to import"),
)
_PYARROW_FOR_NUMPY_2 = (failures.Raised("ImportError", "pyarrow requires NumPy 2"),)
_MISSING_PATH = (
    failures.Raised(FileNotFoundError.__name__, ""),
    failures.Raised("OSError", "non-existent directory"),  # pandas
    failures.Raised("OSError", "does not exist"),  # Keras
    failures.Raised("RuntimeError", "does not exist"),  # torch.save
)
_MODULE_NAME = re.compile(r"'([\w.]+)'")


def find(plan: scenario.Scenario, outcome: outcomes.Outcome) -> str:
    """Return a sentence about the errors of a run; empty if Hanse has no part in them."""
    failed = [cluster for cluster in outcome.cluster_statuses if cluster.reason]
    at_edges = "\n".join(cluster.message or "" for cluster in failed)
    errors_text = f"{at_edges}\n{outcome.message}"
    app, raised = plan.app_directory, failure_text.exceptions_in(errors_text)
    if app is None or not raised:
        return ""
    for cluster in failed:
        is_unloadable = cluster.reason == reasons.ClusterReason.APP_NOT_LOADABLE
        if is_unloadable and (module := _find_missing_module(cluster.message or "")):
            return _about_module(app, module, has_lock=bool(plan.environment))
    if _has_any(raised, _BUILT_FOR_NUMPY_1):
        return f'A package needs numpy 1; add "numpy<2" to dependencies in the app\'s {config.PROJECT_FILE}'
    if _has_any(raised, _PYARROW_FOR_NUMPY_2):
        return "The lock has numpy 1 and a pyarrow for numpy 2; run `hanse app lock --upgrade` on the app"
    with contextlib.suppress(errors.AppError, OSError):
        if about_file := bundle.about_file_in(errors_text, app):
            return about_file
        if _has_any(raised, _MISSING_PATH):
            return _about_place(
                app, errors_text, has_failed_at_edges=bool(failure_text.exceptions_in(at_edges))
            )
    return ""


def _has_any(raised: Sequence[failures.Raised], kinds: Sequence[failures.Raised]) -> bool:
    return any(
        error.type_name == kind.type_name and kind.text in error.text for error in raised for kind in kinds
    )


def _find_missing_module(message: str) -> str:
    for error in failure_text.exceptions_in(message):
        if error.type_name == ModuleNotFoundError.__name__ and (name := _MODULE_NAME.search(error.text)):
            return name[1]
    return ""


def _about_module(app: Path, module: str, *, has_lock: bool) -> str:
    with contextlib.suppress(errors.AppError, OSError):
        if step := script_checks.advise_on_own_module(app, module):
            return f"That module is not a package: {step}"
    advice = f"Add the package with {module} to dependencies in the app's {config.PROJECT_FILE}"
    return advice if has_lock else f"{advice}; if it is there, run `hanse app lock` on the app"


def _about_place(app: Path, errors_text: str, *, has_failed_at_edges: bool) -> str:
    described = config.load(app)
    if described.data_at and described.data_at in errors_text:
        whose = "each edge's dataset" if has_failed_at_edges else "spec.server.data of the training"
        return f"Hanse shows {whose} at `{described.data_at}` (data-at in [tool.hanse]); put the file there"
    if described.scripts:
        return (
            "The scripts run in a copy of the app's directory, without its data and its empty directories; "
            "data-at in [tool.hanse] and directories in [tool.hanse.scripts] add those"
        )
    return ""
