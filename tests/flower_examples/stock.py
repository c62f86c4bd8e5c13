"""Runs a project without Hanse, and saves its model: `python -m tests.flower_examples.stock SPEC.json`.

`compare.run_on_stock` writes SPEC. `start_server` and `start_client` are Flower's own, on loopback.
Apps and `start_simulation` run on `reference_host`, with one process for each node. A SuperLink would start a
process for each message, and Ray sends usage statistics.
"""

from __future__ import annotations

import functools
import importlib
import json
import multiprocessing
import os
import runpy
import socket
import sys
import tempfile
import time
import traceback
from pathlib import Path
from typing import Any

import flwr
import numpy as np
from flwr.app import Array, Context, RecordDict
from flwr.clientapp import ClientApp
from flwr.common import parameters_to_ndarrays
from flwr.server import Server
from flwr.server.compat import start_grid
from flwr.serverapp.strategy import Strategy
from flwr.supercore.object_ref import load_app

from tests.conformance import reference_host

MODEL = "stock.npz"


def record_models(spec: dict[str, Any]) -> None:
    """Save the model with which a Server or a Strategy ends."""
    fit, start, file = Server.fit, Strategy.start, Path(spec["work"], MODEL)

    def fit_and_save(server: Any, *arguments: Any, **keywords: Any) -> Any:
        # Otherwise the first round has only those clients that were quick to connect.
        while server.client_manager().num_available() < len(spec["nodes"]):
            time.sleep(0.05)
        history = fit(server, *arguments, **keywords)
        np.savez(file, **{str(n): array for n, array in enumerate(parameters_to_ndarrays(server.parameters))})  # type: ignore[arg-type]
        return history

    def start_and_save(*arguments: Any, **keywords: Any) -> Any:
        outcome = start(*arguments, **keywords)
        np.savez(file, **{name: array.numpy() for name, array in outcome.arrays.items()})  # type: ignore[arg-type]
        return outcome

    Server.fit, Strategy.start = fit_and_save, start_and_save  # type: ignore[method-assign,assignment]


def start_nodes(spec: dict[str, Any], load: Any) -> Any:
    def load_in_project(_: object) -> Any:
        os.chdir(spec["app"])
        return load()

    own = spec | {"work": tempfile.mkdtemp(prefix="nodes-", dir=spec["work"])}
    nodes = [reference_host.Node(own, index, load_in_project) for index in range(len(spec["nodes"]))]
    reference_host.identify(reference_host.SERVER_NODE_ID)
    return reference_host.MemoryGrid(nodes)


def run_app(spec: dict[str, Any]) -> None:
    server, client = (
        functools.partial(load_app, name, ImportError, spec["sources"]) for name in spec["components"]
    )
    grid = start_nodes(spec, client)
    context = Context(
        reference_host.RUN_ID, reference_host.SERVER_NODE_ID, {}, RecordDict(), spec["run_config"]
    )
    push, sent = grid.push_messages, []

    def push_and_keep(messages: Any) -> Any:
        messages = list(messages)
        sent.extend(record for message in messages for record in message.content.array_records.values())
        return push(messages)

    grid.push_messages = push_and_keep
    server()(grid, context)
    if sent and not (file := Path(spec["work"], MODEL)).exists():  # of an app with its own loop
        np.savez(file, **{name: read_array(array) for name, array in sent[-1].items()})


def read_array(array: Array) -> Any:
    if array.data.startswith(np.lib.format.MAGIC_PREFIX):
        return array.numpy()
    return np.frombuffer(array.data, array.dtype).reshape(array.shape)


def replace_start_functions(spec: dict[str, Any], port: int) -> None:
    def on_loopback(function: Any) -> Any:
        return lambda *others, **named: function(*others, **named | {"server_address": f"127.0.0.1:{port}"})

    def start_simulation(*, client_fn: Any, **named: Any) -> Any:
        grid = start_nodes(spec, lambda: ClientApp(client_fn=client_fn))
        for_grid = {key: named.get(key) for key in ("server", "config", "strategy", "client_manager")}
        return start_grid(grid=grid, **for_grid)

    flwr.server.start_server = on_loopback(flwr.server.start_server)
    flwr.client.start_client = on_loopback(flwr.client.start_client)
    flwr.client.start_numpy_client = on_loopback(flwr.client.start_numpy_client)
    if len(spec["commands"]) == 1:
        importlib.import_module("flwr.simulation").start_simulation = start_simulation  # type: ignore[attr-defined]


def run_script(command: dict[str, Any]) -> None:
    os.environ.update(command["variables"])
    program = command["program"]
    sys.argv = [program, *command["arguments"]]
    try:
        if command["is_module"]:
            sys.path.insert(0, str(Path.cwd()))
            runpy.run_module(program, run_name="__main__", alter_sys=True)
        else:
            sys.path.insert(0, str(Path(program).resolve().parent))
            runpy.run_path(str(Path(program).resolve()), run_name="__main__")
    except Exception:
        traceback.print_exc()
        os._exit(1)  # the threads of a failed server would keep its process


def run_scripts(spec: dict[str, Any]) -> None:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    replace_start_functions(spec, port)
    forking = multiprocessing.get_context("fork")
    server, *clients = (forking.Process(target=run_script, args=[each]) for each in spec["commands"])
    server.start()
    while clients and server.is_alive():
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                break
        time.sleep(0.1)
    for client in clients if server.is_alive() else ():
        client.start()
    while server.is_alive() and not any(client.exitcode for client in clients):
        server.join(0.1)
        if clients and all(client.exitcode == 0 for client in clients):
            server.join(30)  # a server in a loop waits for further clients
            os._exit(bool(server.exitcode) or not Path(spec["work"], MODEL).exists())
    os._exit(server.exitcode != 0)  # `sys.exit` would wait for the clients


def main(spec: dict[str, Any]) -> None:
    for name in spec["libraries"]:  # the forked processes then have them at no cost
        importlib.import_module(name)
    os.chdir(spec["app"])
    record_models(spec)
    if spec["commands"]:
        run_scripts(spec)
    else:
        run_app(spec)


if __name__ == "__main__":
    main(json.loads(Path(sys.argv[1]).read_text()))
