"""Makes a shared process look like one client's own for a turn.

Each client keeps its working directory, output, environment variables, modules, random generators and exit
handlers. Installed libraries, threads and child processes cannot be kept apart: `library_data` and
`leftovers` find out whether an app relies on that.
"""

from __future__ import annotations

import contextlib
import logging
import os
import pathlib
import sys
from collections.abc import Iterator, Mapping

from edge_agent.client import config, loading
from hanse.simulation.pool import app_modules, edge_logs, exit_handlers, random_state


class ProcessState:
    """Use it on the main thread only.

    environment: that of the process before any app has run.
    """

    def __init__(
        self, settings: config.ClientConfig, log: pathlib.Path, environment: Mapping[str, str]
    ) -> None:
        self._settings, self._log, self._environment = settings, log, environment
        self._directory = settings.state_directory.parent
        package = (settings.client_app or "").partition(":")[0].partition(".")[0]
        self.modules = app_modules.AppModules(self._directory, package)
        self.exit_handlers = exit_handlers.ExitHandlers(self.modules.is_own)
        self._is_entered = False
        self._random_state = random_state.RandomState()
        self._streams = sys.stdout, sys.stderr
        self.generators = loading.create_randomness(settings)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Give the process this client's output, directory, generators and variables. Raises: OSError."""
        with _output_to(self._log), contextlib.chdir(self._directory), self.generators.in_force():
            _set_environment(self._environment)
            loading.prepare_process(self._settings)
            self.modules.enter()
            self._random_state.enter()
            self._is_entered = True
            try:
                with (
                    self.exit_handlers.in_force(),
                    contextlib.redirect_stdout(self._streams[0]),
                    contextlib.redirect_stderr(self._streams[1]),
                ):
                    yield
                    self._streams = sys.stdout, sys.stderr
            finally:
                self._is_entered = False
                self._random_state.leave()
                self.modules.leave()
                self._environment = dict(os.environ)
                with contextlib.suppress(FileNotFoundError):  # the app has removed it
                    self._directory = pathlib.Path.cwd()

    @contextlib.contextmanager
    def importing(self) -> Iterator[None]:
        """Enter for the app's import. The log handlers that it adds get only this client's records."""
        earlier = _log_handlers()
        with self.entered():
            yield
        for name, handler in _log_handlers() - earlier:
            if name == "flwr" or name.partition(".")[0] not in sys.modules:  # libraries add theirs only once
                handler.addFilter(self._is_own_record)

    def _is_own_record(self, _: logging.LogRecord) -> bool:
        log = edge_logs.current.get()
        return self._is_entered if log is None else log == self._log  # the app's threads have no current log


def _log_handlers() -> set[tuple[str, logging.Handler]]:
    loggers = {"": logging.root, **logging.root.manager.loggerDict}
    return {
        (name, handler) for name, logger in loggers.items() for handler in getattr(logger, "handlers", ())
    }


def _set_environment(variables: Mapping[str, str]) -> None:
    present = dict(os.environ)
    for name in present.keys() - variables.keys():
        del os.environ[name]
    os.environ.update(variables.items() - present.items())


@contextlib.contextmanager
def _output_to(log: pathlib.Path) -> Iterator[None]:
    """Redirect the descriptors, because native code and child processes write to them too."""
    shared_log = os.dup(2)
    try:
        with edge_logs.opened(log) as descriptor:
            os.dup2(descriptor, 1)
            os.dup2(descriptor, 2)
        yield
    finally:
        with contextlib.suppress(OSError, ValueError, AttributeError):
            sys.stdout.flush()
            sys.stderr.flush()
        os.dup2(shared_log, 1)
        os.dup2(shared_log, 2)
        os.close(shared_log)
