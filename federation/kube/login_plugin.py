"""Runs a kubeconfig's login plugin (`exec`) as client-go does.

The plugin writes its prompts to the user's standard error, and may read only from a terminal.
https://kubernetes.io/docs/reference/access-authn-authz/authentication/#client-go-credential-plugins
"""

from __future__ import annotations

import asyncio
import base64
import errno
import json
import os
import pathlib
import shutil
import subprocess
from collections.abc import Mapping
from typing import Any

from federation.kube import errors

LOGIN_SECONDS = 900.0
"""A person may have to log in with a browser meanwhile."""
MAXIMUM_OUTPUT_BYTES = 2**20

_EXTENSION = "client.authentication.k8s.io/exec"
_CLUSTER_FIELDS = (
    "server",
    "tls-server-name",
    "insecure-skip-tls-verify",
    "certificate-authority-data",
    "proxy-url",
    "disable-compression",
)


async def run(settings: Mapping[str, Any], cluster: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the status of the plugin's ExecCredential. It has a token, or a certificate with its key.

    Raises: NotConfigured.
    """
    mode = settings.get("interactiveMode")
    is_interactive = mode != "Never" and os.isatty(0)
    if mode == "Always" and not is_interactive:
        raise _failed(settings, "it needs a terminal (interactiveMode: Always); run the command in one")
    spec: dict[str, Any] = {"interactive": is_interactive}
    if settings.get("provideClusterInfo"):
        spec["cluster"] = await asyncio.to_thread(_cluster_info, cluster)
    request = {"apiVersion": str(settings.get("apiVersion")), "kind": "ExecCredential", "spec": spec}
    printed = await _output(settings, json.dumps(request, default=str), is_interactive)
    try:
        status = dict(json.loads(printed)["status"])
    except (ValueError, TypeError, KeyError) as error:
        raise _failed(settings, "it did not print an ExecCredential") from error
    if bool(status.get("clientCertificateData")) != bool(status.get("clientKeyData")):
        raise _failed(settings, "it printed only one of certificate and key")
    if not status.get("token") and not status.get("clientKeyData"):
        raise _failed(settings, "it printed neither a token nor a certificate")
    return status


def _cluster_info(cluster: Mapping[str, Any]) -> dict[str, Any]:
    fields = {name: cluster[name] for name in _CLUSTER_FIELDS if cluster.get(name)}
    if (path := cluster.get("certificate-authority")) and "certificate-authority-data" not in fields:
        fields["certificate-authority-data"] = base64.b64encode(pathlib.Path(path).read_bytes()).decode()
    extensions = {entry.get("name"): entry.get("extension") for entry in cluster.get("extensions") or ()}
    return fields | {"config": extensions.get(_EXTENSION)}


class _Output(asyncio.SubprocessProtocol):
    """Collects a process's standard output, and kills a process that prints too much."""

    def __init__(self) -> None:
        self.printed = bytearray()
        self.ended = asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._process = transport

    def pipe_data_received(self, fd: int, data: bytes) -> None:
        self.printed += data
        if len(self.printed) > MAXIMUM_OUTPUT_BYTES:
            self._process.close()

    def connection_lost(self, exc: Exception | None) -> None:
        self.ended.set()


async def _output(settings: Mapping[str, Any], request: str, is_interactive: bool) -> bytes:
    variables = {str(variable["name"]): str(variable["value"]) for variable in settings.get("env") or ()}
    try:
        process, output = await asyncio.get_running_loop().subprocess_exec(
            _Output,
            str(settings.get("command")),
            *map(str, settings.get("args") or ()),
            env={**os.environ, **variables, "KUBERNETES_EXEC_INFO": request},
            stdin=None if is_interactive else subprocess.DEVNULL,
            stderr=None,
        )
    except OSError as error:
        hint = " ".join(str(settings.get("installHint") or "").split())
        cause, command = error.strerror, str(settings.get("command"))
        if os.sep not in command and not shutil.which(command, os.F_OK, variables.get("PATH")):
            cause = os.strerror(errno.ENOENT)  # an unreadable directory in PATH turns that into EACCES
        why = f"it cannot be started: {cause}{f'; {hint}' if hint else ''}"
        raise _failed(settings, why) from error
    try:
        async with asyncio.timeout(LOGIN_SECONDS):
            await output.ended.wait()
    except TimeoutError:
        raise _failed(settings, f"it did not end within {LOGIN_SECONDS:g} s; log in again") from None
    finally:
        process.close()  # kills it, if it still runs
        await output.ended.wait()
    if len(output.printed) > MAXIMUM_OUTPUT_BYTES:
        raise _failed(settings, f"it printed more than {MAXIMUM_OUTPUT_BYTES} bytes")
    if exit_code := process.get_returncode():
        raise _failed(settings, f"it ended with {exit_code}; see its own message on standard error")
    return bytes(output.printed)


def _failed(settings: Mapping[str, Any], why: str) -> errors.NotConfigured:
    return errors.NotConfigured(f"the login plugin {settings.get('command')} gave no credentials: {why}")
