"""Gives each edge, and each copy on a part of its data, its own instance of the app in this one process.

As in a pool, an instance has its own modules and random generators. Otherwise an app that keeps its data in a
variable would train on the first part everywhere. What a pool leaves for, a rehearsal refuses.
"""

from __future__ import annotations

import contextlib
import gc
import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from flwr.app import Context, Message

from edge_agent.client import worker
from federation.apps import config, data_links
from federation.flower import host, older_clients
from hanse.common.session.errors import SimulationError
from hanse.simulation.pool import app_modules, leftovers, library_data, random_state


class _Instance:
    def __init__(self, directory: Path, data_at: str, node_config: Mapping[str, Any]) -> None:
        self._directory, self._data_at, self._node_config = directory, data_at, node_config
        self._links: list[Path] = []
        self.modules = app_modules.AppModules(directory.parent, "")
        self._random_state = random_state.RandomState()

    def enter(self) -> None:
        if self._data_at:
            self._links = data_links.create(self._directory, self._data_at, self._node_config)
        self.modules.enter()
        self._random_state.enter()

    def leave(self) -> None:
        self._random_state.leave()
        self.modules.leave()
        while self._links:
            self._links.pop().unlink()


class Instances:
    """Outside the calls of a client, the process has the ServerApp's instance."""

    def __init__(self, app: config.AppConfig, directory: Path, server_config: Mapping[str, Any]) -> None:
        """Create it before anything of the app is imported. server_config: the ServerApp's node config."""
        os.environ["JOBLIB_MULTIPROCESSING"] = "0"  # its workers would keep the modules of one instance
        app_modules.share_imported()
        self._reference, self._directory, self._data_at = config.client_app(app), directory, app.data_at
        self._leftovers, self._library_data = leftovers.Leftovers(), library_data.LibraryData()
        self._why_not_shared = ""
        self._server = _Instance(directory, app.data_at if server_config else "", server_config)
        self._server.enter()

    def new_worker(self, context: Context) -> worker.Worker:
        """Import the ClientApp again. Raises: host.AppNotLoadable, SimulationError."""
        instance = _Instance(self._directory, self._data_at, context.node_config)
        with self._turn(instance, None):
            app = older_clients.adapted(host.load_client_app(self._reference, self._directory, context))
        gc.unfreeze()  # the loader exempts all objects from collection, but this instance will end
        self.check()

        def call(message: Message, context: Context) -> object:
            with self._turn(instance, message.metadata.message_type):
                return app(message, context)

        return worker.Worker(call, context)

    def check(self) -> None:
        """Check that the instances were kept apart.

        Raises: SimulationError if one instance may have met something of another.
        """
        if self._why_not_shared:
            raise SimulationError(
                f"this runs all edges in one process, and {self._why_not_shared}; change that in the app, or "
                "try each epsilon with hanse simulate --private"
            )

    @contextlib.contextmanager
    def _turn(self, instance: _Instance, message_type: str | None) -> Iterator[None]:
        self._library_data.find(None, self._server.modules.is_own)  # what the hub has left is no edge's
        self._server.leave()
        instance.enter()
        try:
            with self._leftovers.watching():
                yield
        finally:
            self._why_not_shared = (
                self._why_not_shared
                or self._leftovers.find()
                or self._library_data.find(message_type, instance.modules.is_own)
            )
            instance.leave()
            self._server.enter()
