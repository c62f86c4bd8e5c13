"""Runs unchanged Flower scripts as a ServerApp and a ClientApp.

A script runs as `__main__`, with Flower's start functions replaced. `start_server` trains over Hanse's
Grid and returns the History. `start_client` hands its client over, and returns when the training ends.
`start_simulation` and `run_simulation` do the first on the hub, and the second at each edge.

A client's script waits in a greenlet, which is a second stack of the same thread. So the script has the main
thread, as it expects, and a pool of simulated edges has no further thread to keep apart.
"""

from __future__ import annotations

import contextlib
import contextvars
import importlib
import importlib.util
import inspect
import logging
import os
import pathlib
import sys
import types
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

import greenlet
from flwr.app import Context, Message
from flwr.clientapp import ClientApp
from flwr.server import History
from flwr.serverapp import Grid, ServerApp

from federation.apps import errors, hidden_code
from federation.apps import scripts as app_scripts
from federation.flower import secret_seeds

START_FUNCTIONS: Final = {
    "flwr.server": ("start_server",),
    "flwr.compat.server.app": ("start_server",),
    "flwr.client": ("start_client", "start_numpy_client"),
}
SLOW_MODULES: Final = {
    "flwr.compat.client.app": ("start_client", "start_numpy_client"),
    "flwr.simulation.run_simulation": ("run_simulation",),
    "flwr.simulation": ("start_simulation", "run_simulation"),
}
"""Importing one of these takes half a second. So that happens only if the app has its second word."""

_OF_RUN_SIMULATION: Final = ("server_app", "client_app", "num_supernodes")
"""Its first parameters. The others configure Ray."""
_FOR_GRID: Final = ("server", "config", "strategy", "client_manager")
_PARTITION_KEYS: Final = ("partition-id", "num-partitions")


class _Refused(BaseException):
    """Ends the server's script with a sentence. The script's `except Exception` does not hide it."""


class _Script(greenlet.greenlet):  # type: ignore[misc]  # it has no types
    """One run of a command line. on_start: receives the name and the arguments of a start function."""

    def __init__(
        self,
        directory: pathlib.Path,
        command: app_scripts.Command,
        on_start: Callable[[str, dict[str, Any]], object],
    ) -> None:
        super().__init__()
        self.gr_context = contextvars.copy_context()
        self.directory, self.command, self.on_start, self.pid = directory, command, on_start, os.getpid()

    def in_its_directory(self) -> contextlib.AbstractContextManager[object]:
        """Change the working directory for a while. The simulated edges of a pool share one process."""
        if self.command.directory == ".":
            return contextlib.nullcontext()
        return contextlib.chdir(self.directory / self.command.directory)

    def resume(self, *result: object) -> Any:
        """Run the script up to its next start function, or to its end."""
        with self.in_its_directory():
            return self.switch(*result)

    def run(self) -> None:
        """Do what `python` does. `runpy` would take `__main__` back, in which pickle looks for classes."""
        command, directory = self.command, self.directory
        modules = {path.relative_to(directory).as_posix(): path for path in directory.rglob("*.py")}
        name = command.find_file(modules)
        file, main = modules[name], types.ModuleType("__main__")
        code = b"".join(path.read_bytes() for path in modules.values())
        with contextlib.nullcontext() if b"enable_tf_gpu_growth" in code else _hide_tensorflow():
            _replace(
                START_FUNCTIONS
                | {key: names for key, names in SLOW_MODULES.items() if key.split(".")[1].encode() in code}
            )
        os.environ.setdefault("HYDRA_FULL_ERROR", "1")  # or Hydra turns each exception into exit(1)
        os.environ.update(command.variables)
        main.__file__, sys.modules["__main__"] = str(file), main
        sys.argv = [str(file) if command.is_module else command.program, *command.arguments]
        start = directory / command.directory
        sys.path[:0] = [
            str(start if command.is_module else file.parent),
            *(str(directory / entry) for entry in command.import_path),
        ]
        try:
            if command.is_module:
                module_name = file.relative_to(start).as_posix().removesuffix(".py").replace("/", ".")
                main.__spec__ = importlib.util.spec_from_file_location(module_name, file)
                main.__package__ = module_name.rpartition(".")[0]
                if main.__package__:
                    importlib.import_module(main.__package__)
            exec(compile(file.read_bytes(), file, "exec", dont_inherit=True), vars(main))  # noqa: S102
        except SystemExit as exit_call:
            if exit_call.code:
                raise


@contextlib.contextmanager
def _hide_tensorflow() -> Iterator[None]:
    """Flower's simulation imports TensorFlow for one function. That takes seconds, and would end a pool."""
    modules: dict[str, Any] = sys.modules
    modules.setdefault("tensorflow", None)
    try:
        yield
    finally:
        if modules["tensorflow"] is None:
            del modules["tensorflow"]


def _replace(functions: Mapping[str, tuple[str, ...]]) -> None:
    for module, names in functions.items():
        for name in names:
            setattr(importlib.import_module(module), name, _make_start_function(name))


def _make_start_function(name: str) -> Callable[..., object]:
    def start(*positional: object, **arguments: Any) -> object:
        script = greenlet.getcurrent()
        if not isinstance(script, _Script) or script.pid != os.getpid():
            raise errors.NoResult(
                f"The script calls {name} in another thread or process. Hanse starts one client at each "
                f"edge, so {app_scripts.TABLE} must name a script that calls {name} itself."
            )
        if name == "run_simulation":
            arguments |= dict(zip(_OF_RUN_SIMULATION, positional, strict=False))
        elif positional:
            raise TypeError(f"{name}() takes only keyword arguments since Flower 1.0")
        return script.on_start(name, arguments)

    return start


def _prepare(
    directory: pathlib.Path, scripts: app_scripts.Scripts, command: app_scripts.Command, context: Context
) -> app_scripts.Command:
    for name in scripts.directories:
        (directory / name).mkdir(parents=True, exist_ok=True)
    filled = command.fill({**context.run_config, **context.node_config})
    _refuse_imported_files(directory / filled.directory, filled)
    return filled


def _refuse_imported_files(start: pathlib.Path, command: app_scripts.Command) -> None:
    """Raise InvalidProject for a file on PYTHONPATH. The run config may have chosen it.

    Entries outside the app count too, because the script's child processes get them.
    """
    for entry in filter(None, command.variables.get("PYTHONPATH", "").split(":")):
        for path in (start / entry, pathlib.Path(os.path.normpath(start / entry))):
            if any(place.is_file() for place in (path, *path.parents)):
                raise errors.InvalidProject(hidden_code.describe_imported_file(entry))


class ServerScript(ServerApp):
    """Runs the server's script. It has no `main`, so that `host.is_legacy` holds for it.

    on_message_api: is called if the script turns out to run a ServerApp of today's API.
    """

    def __init__(self, directory: pathlib.Path, scripts: app_scripts.Scripts) -> None:
        super().__init__()
        self._directory, self._scripts = directory, scripts
        self.on_message_api: Callable[[], None] = lambda: None

    def __call__(self, grid: Grid, context: Context) -> None:
        """Run the script to its end. Raises: NoResult, InvalidProject, and all that the script raises."""
        assert self._scripts.server is not None
        command = _prepare(self._directory, self._scripts, self._scripts.server, context)
        calls: list[str] = []

        def train(name: str, arguments: dict[str, Any]) -> History | None:
            if name not in ("start_server", "start_simulation", "run_simulation"):
                raise _Refused(f"The server's `{command.text}` calls {name}; {_CORRECT_THE_COMMAND}.")
            if calls:
                raise _Refused(
                    f"`{command.text}` calls {name} a second time, and the edges serve only the first call. "
                    "Choose one experiment by an argument, and run a training for each."
                )
            calls.append(name)
            if name == "run_simulation":
                _check_edges(name, "num_supernodes", arguments, grid)
                server_app = arguments["server_app"]
                if server_app._main is not None:
                    self.on_message_api()
                server_app(grid, context)
                return None
            if name == "start_simulation":
                _check_edges(name, "num_clients", arguments, grid)
            if ignored := sorted(arguments.keys() - {*_FOR_GRID, "client_fn", "num_clients"}):
                logging.getLogger("flwr").info("Hanse ignores these arguments of %s: %s", name, ignored)
            from flwr.server.compat import start_grid  # it is private, and only these scripts need it

            return start_grid(grid=grid, **{key: arguments.get(key) for key in _FOR_GRID})

        try:
            _Script(self._directory, command, train).resume()
        except _Refused as refusal:
            raise errors.NoResult(str(refusal)) from None
        if not calls:
            raise errors.NoResult(f"`{command.text}` ended without start_server; {_CORRECT_THE_COMMAND}.")


_CORRECT_THE_COMMAND: Final = f"correct its command line in {app_scripts.TABLE}"


def _check_edges(function: str, parameter: str, arguments: Mapping[str, Any], grid: Grid) -> None:
    num_clients, edges = arguments.get(parameter), len(list(grid.get_node_ids()))
    if num_clients != edges:
        raise _Refused(
            f"The script asks {function} for {num_clients} clients, and the training has {edges} "
            f"edges. Simulate with `--edges {num_clients} --set spec.clusters.minimum={num_clients}`, or "
            f"change {parameter}."
        )


class ClientScript(ClientApp):
    """Runs the client's script up to its start function, and answers with the client that it gets there.

    client: what the script has handed over: a Client, a NumPyClient or a `client_fn`.
    """

    def __init__(self, directory: pathlib.Path, scripts: app_scripts.Scripts, context: Context) -> None:
        """Start the script. Raises: NoResult, InvalidProject, and all that the script raises."""
        command = _prepare(directory, scripts, scripts.choose_client(context.node_config), context)
        self._script = _Script(directory, command, _hand_over)
        call = self._script.resume()
        if self._script.dead:
            raise errors.NoResult(f"`{command.text}` ended without start_client; {_CORRECT_THE_COMMAND}")
        name, arguments = call
        if name == "start_server":
            raise errors.NoResult(f"the client's `{command.text}` calls {name}; {_CORRECT_THE_COMMAND}")
        self._is_simulation = name == "start_simulation"
        # The rest of a simulation's script needs the server's results.
        self._may_continue = name not in ("start_simulation", "run_simulation")
        if not self._may_continue:
            secret_seeds.renew_generators()
        self._client_app: ClientApp | None = arguments.get("client_app")
        if self._client_app is not None:
            self.client: Any = None  # its state is in the Context, and in the variables of its modules
            super().__init__()
            return
        self._client_fn, client = arguments.get("client_fn"), arguments.get("client")
        if (client is None) == (self._client_fn is None):
            raise errors.NoResult(f"{name} needs either client or client_fn")
        self.client = self._client_fn or getattr(client, "numpy_client", client)
        super().__init__(client_fn=self._make_client)

    def __call__(self, message: Message, context: Context) -> Message:
        with self._script.in_its_directory():
            if self._client_app is not None:
                return self._client_app(message, context)
            return super().__call__(message, context)

    def _make_client(self, context: Context) -> Any:
        if self._client_fn is None:
            return self.client.to_client()
        node_config = context.node_config.copy()
        if self._is_simulation:  # Flower's simulation gives these as texts
            node_config |= {key: str(node_config[key]) for key in _PARTITION_KEYS if key in node_config}
        first = next(iter(inspect.signature(self._client_fn).parameters.values()))
        if first.name == "cid" or first.annotation in (str, "str"):
            return self._client_fn(str(node_config.get("partition-id", context.node_id))).to_client()
        converted = Context(context.run_id, context.node_id, node_config, context.state, context.run_config)
        return self._client_fn(converted).to_client()

    def finish(self) -> None:
        """Run the code after `start_client`, once. It ends at a further call, as in a loop that reconnects.

        Raises: all that the script raises.
        """
        if self._may_continue:
            self._may_continue = False
            self._script.resume(None)


def _hand_over(name: str, arguments: dict[str, Any]) -> object:
    loader = greenlet.getcurrent().parent
    assert loader is not None
    return loader.switch((name, arguments))
