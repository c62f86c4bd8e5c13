"""The `hanse` command and an API server, as a person at a terminal has them."""

from __future__ import annotations

import asyncio
import pathlib
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

import click
import pytest
import typer.main
from typer import testing

from federation.kube import client, errors
from hanse.cli import root
from tests.fakes import controlplane

_T = TypeVar("_T")


def hanse(*words: object, **options: Any) -> testing.Result:
    """Run `hanse ...` in this process. options: those of `CliRunner.invoke`."""
    return testing.CliRunner().invoke(root.app, [str(word) for word in words], **options)


def list_commands() -> dict[tuple[str, ...], click.Command]:
    """Return `hanse` and every group and command below it, by the words that are typed."""
    commands = {}
    pending: list[tuple[tuple[str, ...], click.Command]] = [((), typer.main.get_command(root.app))]
    for path, command in pending:
        commands[path] = command
        pending += [((*path, name), below) for name, below in getattr(command, "commands", {}).items()]
    return commands


class Terminal:
    """Reads and changes objects as kubectl would, and runs `hanse` in this process against the same server.

    Commands run on the main thread, so tests that use it have no event loop.
    """

    def __init__(self, kubeconfig: pathlib.Path) -> None:
        self.kubeconfig = kubeconfig

    def hanse(self, *arguments: str, kubeconfig: pathlib.Path | None = None) -> testing.Result:
        return hanse(*arguments, "--kubeconfig", kubeconfig or self.kubeconfig)

    def do(self, work: Callable[[client.Client], Awaitable[_T]]) -> _T:
        async def connected() -> _T:
            async with await client.Client.connect(self.kubeconfig) as api:
                return await work(api)

        return asyncio.run(connected())

    def put(self, *manifests: dict[str, Any]) -> None:
        """Create or change objects."""

        async def work(api: client.Client) -> None:
            for manifest in manifests:
                status = manifest.get("status")
                await api.apply({key: value for key, value in manifest.items() if key != "status"})
                if status is not None:
                    metadata = manifest["metadata"]
                    await api.replace_status(
                        manifest["kind"], metadata["name"], metadata.get("namespace", ""), status
                    )

        self.do(work)

    def get(self, kind: str, name: str, namespace: str = "") -> client.Object | None:
        async def work(api: client.Client) -> client.Object | None:
            try:
                return await api.get(kind, name, namespace)
            except errors.NotFound:
                return None

        return self.do(work)

    def is_going(self, kind: str, name: str, namespace: str) -> bool:
        """Whether an object is not there, or deleted and held by a finalizer."""
        resource = self.get(kind, name, namespace)
        return resource is None or bool(resource["metadata"].get("deletionTimestamp"))


@pytest.fixture
def cluster(control_plane: controlplane.ControlPlane) -> Terminal:
    return Terminal(control_plane.kubeconfig)
