"""Loads and runs a Flower app in this process, using the few Flower functions that are not public.

There is one app per process: Flower stores the identity of the running task globally, and the app's modules
are in the only sys.modules.

Telemetry is disabled before flwr is imported; see federation/flower/__init__.py.
"""

from __future__ import annotations

import contextlib
import dataclasses
import gc
import os
import pathlib
import random
import sys
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, Final

import numpy as np
from flwr.app import Context, RecordDict
from flwr.clientapp import ClientApp
from flwr.serverapp import ServerApp
from flwr.supercore.object_ref import load_app
from flwr.supercore.run import Run as Run
from flwr.supercore.task_identity import TaskIdentity

from federation.api import sentences
from federation.api.statuses import failures
from federation.apps import config as app_config
from federation.apps import errors, flower_versions, hidden_mlflow, tracebacks
from federation.apps import scripts as app_scripts
from federation.flower import barriers, batches, compatibility, scripts, serialising
from federation.flower.internals import Check

if TYPE_CHECKING:
    from flwr.proto.node_pb2 import NodeInfo as NodeInfo

_ERROR_CHARACTERS: Final = 400

SERVER_NODE_ID: Final = 1
"""The node id of a ServerApp, as for the SuperLink. Flower's legacy start_grid accepts no other."""


class AppNotLoadable(Exception):
    """An app's reference does not lead to a ServerApp or ClientApp."""

    def __init__(self, reference: str, module: str, last_line: str) -> None:
        """Store the reference, the module at fault (a missing one or the app's), and the last line of the
        traceback.
        """
        problem = f"app {reference!r} cannot be loaded from module {module!r}"
        if reference == app_scripts.CLIENT_APP:
            problem = "the client's script did not hand over a client"
        super().__init__(f"{problem}: {last_line}")
        self.problem = problem
        self.reference, self.module, self.last_line = reference, module, last_line


class _InvalidReference(errors.ShareableError):
    """Flower's loader raises this for a reference that does not exist."""

    @property
    def shared_text(self) -> str:
        return str(self).strip().splitlines()[0]


@dataclasses.dataclass(frozen=True, slots=True)
class AppExit:
    """Why an app ended itself: Flower's exit code, its name, and the app's message."""

    code: int
    name: str
    message: str


def prepare_process(run_id: int, node_id: int, task_id: int = 1, home: pathlib.Path | None = None) -> None:
    """Prepare this process for one node of a run, as Message() and Flower's legacy server require.

    home: where Flower may write files, instead of the user's home directory.
    """
    if (telemetry := sys.modules.get("flwr.supercore.telemetry")) is not None:
        vars(telemetry)["FLWR_TELEMETRY_ENABLED"] = "0"  # in case flwr was imported before this package
    os.environ["FLWR_TELEMETRY_ENABLED"] = "0"
    if home is not None:
        os.environ["FLWR_HOME"] = str(home)
    verdict = compatibility.judge_running()
    if verdict.has_passed(Check.SERIALIZATION):
        serialising.install()
    batches.install()
    barriers.install(verdict)
    set_identity(run_id, node_id, task_id)


def set_identity(run_id: int, node_id: int, task_id: int = 1) -> None:
    """Set the sender of the messages that this process creates."""
    TaskIdentity.run_id = run_id
    TaskIdentity.node_id = node_id
    TaskIdentity.task_id = task_id


def seed(number: int) -> None:
    """Seed the process's random generators, so that an app that runs again draws the same numbers.

    An app that seeds them itself, or has its own generators, is not affected.
    """
    random.seed(number)
    np.random.seed(number % 2**32)
    if (torch := sys.modules.get("torch")) is not None:
        torch.manual_seed(number)


def load_server_app(reference: str, directory: pathlib.Path | None) -> ServerApp:
    """Load `module:attribute` from an app's directory, or from the installed packages if it is None.

    Raises: AppNotLoadable(reference, module, last_line).
    """
    hidden_mlflow.set_app(directory)
    if directory is not None and (commands := _read_scripts(reference, directory)):
        compatibility.require(Check.OLDER_API)
        return scripts.ServerScript(directory, commands)
    app = _load(reference, directory)
    if not isinstance(app, ServerApp):
        raise AppNotLoadable(reference, _module(reference), f"it is a {type(app).__name__}, not a ServerApp")
    if is_legacy(app):
        compatibility.require(Check.OLDER_API)
    return app


def load_client_app(
    reference: str, directory: pathlib.Path | None, context: Context | None = None
) -> ClientApp:
    """Load `module:attribute` from an app's directory, or from the installed packages if it is None.

    context: has the values for the command line of a script.

    Raises: AppNotLoadable(reference, module, last_line).
    """
    hidden_mlflow.set_app(directory)
    if directory is not None and (commands := _read_scripts(reference, directory)):
        compatibility.require(Check.OLDER_API)
        with _loading(reference):
            return scripts.ClientScript(directory, commands, context or make_context(0, 0, {}, {}))
    app = _load(reference, directory)
    if not isinstance(app, ClientApp):
        raise AppNotLoadable(reference, _module(reference), f"it is a {type(app).__name__}, not a ClientApp")
    if app._call is not None:
        compatibility.require(Check.OLDER_API)
    return app


def _module(reference: str) -> str:
    return reference.partition(":")[0]


def _read_scripts(reference: str, directory: pathlib.Path) -> app_scripts.Scripts | None:
    is_script = reference in (app_scripts.SERVER_APP, app_scripts.CLIENT_APP)
    return app_config.load(directory).scripts if is_script else None


def _load(reference: str, directory: pathlib.Path | None) -> object:
    sys.argv = sys.argv[:1]  # an app that calls parse_args gets its defaults, and not Hanse's arguments
    with _loading(reference):
        root = directory and app_config.source_root(directory, reference)
        return load_app(reference, _InvalidReference, root)


@contextlib.contextmanager
def _loading(reference: str) -> Iterator[None]:
    """Raise AppNotLoadable for all that the app's code does in this block, including sys.exit."""
    try:
        yield
    except (KeyboardInterrupt, GeneratorExit):
        raise
    except _InvalidReference as error:
        raise AppNotLoadable(reference, _module(reference), error.shared_text) from error
    except (errors.NoResult, errors.AppError) as error:
        raise AppNotLoadable(reference, _module(reference), str(error)) from error
    except SystemExit as error:
        last_line = f"SystemExit: {error.code}{tracebacks.describe_argparse(error)}"
        raise AppNotLoadable(reference, _module(reference), last_line) from error
    except BaseException as error:
        module = error.name if isinstance(error, ModuleNotFoundError) and error.name else _module(reference)
        # Some of Flower's sentences begin on their second line, or go on there.
        last_line = sentences.bounded(" ".join(f"{type(error).__name__}: {error}".split()), _ERROR_CHARACTERS)
        raise AppNotLoadable(reference, module, last_line) from error
    # QFedAvg and Bulyan run the garbage collector for each reply. Without this it would scan all loaded
    # objects, which takes 50 ms.
    gc.freeze()


def make_context(
    run_id: int,
    node_id: int,
    node_config: Mapping[str, Any],
    run_config: Mapping[str, Any],
    state: RecordDict | None = None,
) -> Context:
    """Return the Context with which an app is called. A node without a state gets an empty one."""
    return Context(
        run_id=run_id,
        node_id=node_id,
        node_config=dict(node_config),
        state=RecordDict() if state is None else state,
        run_config=dict(run_config),
    )


def make_run(
    run_id: int,
    *,
    fab_id: str = "",
    fab_version: str = "",
    fab_hash: str = "",
    override_config: Mapping[str, Any] | None = None,
) -> Run:
    """Return the run's description that `Grid.run` gives to apps."""
    run = Run.create_empty(run_id)
    run.fab_id, run.fab_version, run.fab_hash = fab_id, fab_version, fab_hash
    run.override_config = dict(override_config or {})
    return run


def describe_node(node_id: int, name: str) -> NodeInfo:
    """Return an entry of `Grid.get_nodes`. Raises: UnfitFlower."""
    compatibility.require(Check.NODE_NAMES)
    from flwr.proto.node_pb2 import NodeInfo

    return NodeInfo(node_id=node_id, name=name)


def is_legacy(app: ServerApp) -> bool:
    """Whether the app uses Flower's older API (server_fn or a Strategy), which sends one message
    at a time.
    """
    return app._main is None


def advise_upgrade(directory: pathlib.Path | None, *causes: BaseException | failures.Raised) -> str:
    """Return the remedy if one of these errors suggests that the app was written for another Flower."""
    target, dependencies = "", tuple[str, ...]()
    if directory is not None:
        with contextlib.suppress(errors.AppError, OSError):
            app = app_config.load(directory)
            target, dependencies = app.flower_target, app.dependencies
    for cause in causes:
        raised = (
            cause if isinstance(cause, failures.Raised) else failures.Raised(type(cause).__name__, str(cause))
        )
        running = flower_versions.read_running()
        if advice := flower_versions.advise_upgrade(
            target, running, raised.type_name, raised.text, dependencies
        ):
            return advice
    return ""


def app_exit(error: BaseException) -> AppExit | None:
    """Return why an app ended itself, or None if `error` is an ordinary exception.

    Codes of ServerApps: 200 if replies cannot be aggregated or the privacy budget is used up; 202 if
    aggregation failed.
    """
    if not compatibility.judge_running().has_passed(Check.EXIT_CODES):
        return None
    from flwr.app.exception import AppExitException
    from flwr.supercore.exit.exit_code import ExitCode

    if not isinstance(error, AppExitException):
        return None
    names = {value: name for name, value in vars(ExitCode).items() if isinstance(value, int)}
    code = int(error.exit_code)
    name = names.get(code, type(error).__name__)
    return AppExit(code=code, name=name, message=str(error))
