"""Runs in a pod as `python3 -c TEXT FUNCTION ARGUMENT...`, and prints the function's result as JSON.

The image may be of an earlier release, or a user's. So Hanse's modules are imported only where needed.
"""

from __future__ import annotations

import importlib.metadata
import json
import os
import pkgutil
import shutil
import socket
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any


def _connects(host: str, port: str) -> bool:
    try:
        socket.create_connection((host, int(port)), 1).close()
    except OSError:
        return False
    return True


def program(host: str, port: str) -> dict[str, Any]:
    report = {
        "time": time.time(),
        "version": importlib.metadata.version("hanse"),
        "listens": _connects(host, port),
    }
    if directory := os.environ.get("HANSE_GATE_DIRECTORY"):
        claim = Path(directory, "claim")
        report["disk"] = shutil.disk_usage(claim if claim.is_dir() else directory)._asdict()
    return report


def failed_trainings() -> dict[str, Any]:
    """List the clients whose training the agent has marked as failed. Their PVCs have these names."""
    routes = Path(os.environ.get("HANSE_GATE_DIRECTORY", ""), "claim", "state", "routes")
    return {"clients": sorted(mark.parent.name for mark in routes.glob("*/failed.json"))}


def settings(settings_class: str, text: str) -> dict[str, Any]:
    import pydantic

    try:
        pkgutil.resolve_name(settings_class).model_validate_json(text)
    except pydantic.ValidationError as error:
        return {"errors": [f"{'.'.join(map(str, entry['loc']))}: {entry['msg']}" for entry in error.errors()]}
    return {"errors": []}


def hub(settings_class: str, settings_file: str) -> dict[str, Any]:
    """Connect to the hub as the agent does."""
    from federation.trust import bundle, certificates, pinning

    text = Path(settings_file).read_bytes()
    config = pkgutil.resolve_name(settings_class).model_validate_json(text)
    address = config.enrollment_address
    try:
        if getattr(config, "proxy", ""):
            proxy = getattr(config, "proxy_with_login", lambda: config.proxy)()
            os.environ.clear()
            os.environ["HTTPS_PROXY"] = proxy
        chain = pinning.presented_chain(address, pinning.TIMEOUT_SECONDS)
        # After a rotation, the agent trusts another CA than the one with which it joined.
        followed = config.state_directory / "identity" / "ca.crt"
        trusted = certificates.load(followed.read_bytes()) if followed.exists() else []
        if set(map(bundle.pin, trusted)).isdisjoint(map(bundle.pin, chain)):
            bundle.find_pinned(chain, config.pin())
    except (pinning.HubUnreachable, pinning.HubNotTrusted, bundle.PinNotFound, OSError, ValueError) as error:
        return {"address": address, "error": str(error)}
    return {"address": address, "error": ""}


def folder(path: str) -> dict[str, Any]:
    try:
        with os.scandir(path) as entries:
            return {"state": "filled" if any(entries) else "empty"}
    except (FileNotFoundError, NotADirectoryError):
        return {"state": "missing"}
    except OSError as error:
        return {"error": error.strerror}


def isolation(host: str, port: str, patience_seconds: str) -> dict[str, Any]:
    """One failure shows nothing: in a pod's first second every address may seem blocked."""
    deadline, failures = time.monotonic() + float(patience_seconds), 0
    while failures < 3:
        failures = 0 if _connects(host, port) else failures + 1
        if not failures and time.monotonic() > deadline:
            return {"blocked": False}
        time.sleep(0.5)
    return {"blocked": True}


def write(path: str) -> dict[str, Any]:
    return _try(lambda: Path(path).write_text("hanse"))


def read(path: str) -> dict[str, Any]:
    return _try(Path(path).read_text)


def _try(access: Callable[[], object]) -> dict[str, Any]:
    try:
        access()
    except OSError as error:
        return {"error": error.strerror, "isDenied": isinstance(error, PermissionError)}
    return {"error": "", "isDenied": False}


if __name__ == "__main__":
    json.dump(globals()[sys.argv[1]](*sys.argv[2:]), sys.stdout)
