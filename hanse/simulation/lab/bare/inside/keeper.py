"""Lets pods open connections once the policy engine knows them, and makes volumes writable for all users.

A container runs before its pod's address is in the pod's status, and the policy engine allows unknown pods.
So the node's firewall rules block connections from unknown addresses (see `files.guard`). This program adds
each pod's address shortly after the engine could see it. If this program is not running, new pods cannot
connect, which is the safe failure.

The controller manager creates the directories of claims for root only, but most of the lab's pods run as
other users. So this program changes their mode.

Standard library only; runs on the node:  python -I -S keeper.py SETTINGS.json
"""

from __future__ import annotations

import contextlib
import http.client
import json
import ssl
import subprocess
import sys
import threading
import time
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from typing import Any

# The engine watches the same API server. This is the time that it gets to process a new pod.
SETTLE_SECONDS = 0.3
VOLUMES_SECONDS = 0.2
# A watch without events is renewed after this time.
WATCH_SECONDS = 240


def main() -> None:
    """Do both until killed."""
    settings = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
    threading.Thread(target=open_volumes, args=(Path(settings["volumes"]),), daemon=True).start()
    Keeper(settings).run()


def open_volumes(directory: Path) -> None:
    """Make each volume writable for all users. Pods run as different users."""
    opened: set[str] = set()
    while True:
        names = {path.name for path in directory.iterdir()} if directory.is_dir() else set()
        for name in names - opened:
            with contextlib.suppress(FileNotFoundError):  # the claim was deleted meanwhile
                (directory / name).chmod(0o777)
        opened = names
        time.sleep(VOLUMES_SECONDS)


class Keeper:
    """Watches the node's pods, and keeps the set of known addresses current."""

    def __init__(self, settings: dict[str, Any]) -> None:
        self._settings = settings
        self._token = Path(settings["token_file"]).read_text(encoding="utf-8")
        self._context = ssl.create_default_context(cafile=settings["ca_file"])
        self._addresses: dict[str, str] = {}  # by the pod's uid
        self._admitted: set[str] = set()
        self._lock = threading.Lock()

    def run(self) -> None:
        while True:
            try:
                self._watch(self._list())
            except (OSError, http.client.HTTPException, ValueError) as error:
                print(f"keeper: {error!r}; asking again", flush=True)
                time.sleep(0.5)

    def _list(self) -> str:
        with self._get({}) as response:
            pods = json.load(response)
        with self._lock:
            self._addresses = {
                pod["metadata"]["uid"]: address for pod in pods["items"] if (address := address_of(pod))
            }
        time.sleep(SETTLE_SECONDS)
        with self._lock:
            self._set(set(self._addresses.values()), replace_all=True)
        return str(pods["metadata"]["resourceVersion"])

    def _watch(self, version: str) -> None:
        query = {"watch": "1", "resourceVersion": version, "timeoutSeconds": str(WATCH_SECONDS)}
        with self._get(query) as response:
            for event in lines(response):
                if event["type"] == "ERROR":
                    raise ValueError(event["object"].get("message", "the watch ended"))
                self._on_event(event["type"], event["object"])

    def _on_event(self, kind: str, pod: dict[str, Any]) -> None:
        uid = pod["metadata"]["uid"]
        address = None if kind == "DELETED" else address_of(pod)
        with self._lock:
            if address is not None:
                if self._addresses.get(uid) != address:
                    self._addresses[uid] = address
                    threading.Timer(SETTLE_SECONDS, self._admit, (uid, address)).start()
                return
            if self._addresses.pop(uid, None) is not None:
                self._set(self._admitted & set(self._addresses.values()))

    def _admit(self, uid: str, address: str) -> None:
        with self._lock:
            if self._addresses.get(uid) == address:  # the pod was not deleted meanwhile
                self._set(self._admitted | {address})

    def _set(self, addresses: set[str], *, replace_all: bool = False) -> None:
        """Update the kernel's set. replace_all: replace the complete set, if its content is unknown."""
        name = " ".join(self._settings[part] for part in ("family", "table", "set"))
        commands = [f"flush set {name}"] if replace_all else []
        removed, new = (
            (set(), addresses) if replace_all else (self._admitted - addresses, addresses - self._admitted)
        )
        commands += [f"delete element {name} {{ {address} }}" for address in sorted(removed)]
        commands += [f"add element {name} {{ {address} }}" for address in sorted(new)]
        if commands:
            subprocess.run([self._settings["nft"], "-f", "-"], input="\n".join(commands).encode(), check=True)
        self._admitted = set(addresses)

    def _get(self, query: dict[str, str]) -> http.client.HTTPResponse:
        host, port = self._settings["server"]
        connection = http.client.HTTPSConnection(
            host, port, timeout=WATCH_SECONDS + 30, context=self._context
        )
        selector = {"fieldSelector": f"spec.nodeName={self._settings['node']}"}
        connection.request(
            "GET",
            f"/api/v1/pods?{urllib.parse.urlencode({**selector, **query})}",
            headers={"Authorization": f"Bearer {self._token}"},
        )
        response = connection.getresponse()
        if response.status != 200:
            raise OSError(f"the API server says {response.status}")
        return response


def address_of(pod: dict[str, Any]) -> str | None:
    """Return the pod's own address while it is alive."""
    if pod["spec"].get("hostNetwork") or pod["status"].get("phase") in ("Succeeded", "Failed"):
        return None
    address: str | None = pod["status"].get("podIP")
    return address or None


def lines(response: http.client.HTTPResponse) -> Iterator[dict[str, Any]]:
    """Yield the events of a watch as they arrive."""
    while line := response.readline():
        yield json.loads(line)


if __name__ == "__main__":
    main()
