"""Finds why a directory must not be given to a client, or cannot. Sentences are for the machine's owner."""

from __future__ import annotations

import dataclasses
import os
import pathlib
import shlex
import subprocess
from collections.abc import Sequence
from typing import Any

from edge_agent.agent.datasets import offers
from edge_agent.agent.machine import machine_paths
from edge_agent.sandboxes import bubblewrap
from federation.system import strict_paths

_OF_THE_SYSTEM = ("/proc", "/sys", "/dev/pts", "/etc/passwd", "/run/systemd", "/run/user")


def of_offer(offer: offers.Offer, at: machine_paths.MachinePaths) -> str:
    """Return the first fault that shows without a look at each file; empty if there is none."""
    if offer.directory is None and offer.files is None:
        return offer.unavailable or ""
    if offer.directory is not None and (fault := of_place(offer.directory, at)):
        return fault
    if offer.results is None:
        return ""
    if fault := of_place(offer.results, at):
        return fault
    if offer.directory is not None and _overlap(offer.results, offer.directory):
        return f"the results in {offer.results} would be among the data; choose another directory for them"
    if not os.access(offer.results, os.W_OK):
        return (
            f"the agent cannot write results into {offer.results}; give that directory to its user. For the "
            f"service, also add ReadWritePaths={offer.results} with `sudo systemctl edit hanse-agent`"
        )
    return ""


def of_neighbours(offer: offers.Offer, declared: Sequence[offers.Offer]) -> str:
    """Return what a client of this dataset would see of another one that it must not; empty if nothing."""
    for other in (other for other in declared if other.name != offer.name):
        # The copies of a private dataset see only their parts.
        if other.protection is not None and offer.protection is None:
            for path in (offer.directory, offer.results):
                if path and other.directory and _overlap(path, other.directory):
                    return (
                        f"its clients would read the private dataset {other.name} through {path}; give each "
                        "a directory of its own"
                    )
        if offer.directory and other.results and _overlap(offer.directory, other.results):
            return (
                f"its clients would read the results of dataset {other.name} in {other.results}; choose "
                "another directory for them"
            )
    return ""


def without_exposing(declared: Sequence[offers.Offer]) -> tuple[offers.Offer, ...]:
    """Return the offers, with those unavailable that `of_neighbours` refuses. Their clients then end."""
    return tuple(
        dataclasses.replace(offer, unavailable=for_the_hub(offer), pending=True)
        if of_neighbours(offer, declared)
        else offer
        for offer in declared
    )


def for_the_hub(offer: offers.Offer) -> str:
    """Return the sentence about any fault of a dataset. It names no file."""
    return f"dataset {offer.name} cannot be given to a client; its owner finds the cause with `hanse doctor`"


def of_place(directory: pathlib.Path, at: machine_paths.MachinePaths) -> str:
    try:
        if not strict_paths.is_dir(directory):
            return f"{directory} is not a directory; correct its hostPath"
    except PermissionError:
        return _unreadable(directory)
    for hidden in (at.owner, at.resources, at.state, at.sockets, *map(pathlib.Path, _OF_THE_SYSTEM)):
        if _overlap(directory, hidden):
            return f"an app must not see {hidden}, and would through {directory}; move the data elsewhere"
    return of_shared(directory)


def of_shared(directory: pathlib.Path) -> str:
    shared = next((path for path in bubblewrap.shared_paths() if _overlap(directory, path)), None)
    return f"every client can read {shared}, so move {directory} elsewhere, such as /srv" if shared else ""


def of_files(directory: pathlib.Path, **as_user: Any) -> str:
    """Look at each file. A read-only mount does not close a socket or a pipe. as_user: for `subprocess`."""
    special, unreadable = ("-type", "s", "-o", "-type", "p"), ("!", "-type", "l", "!", "-readable")
    done = subprocess.run(
        [
            *("find", "-H", str(directory), "-name", "lost+found", "!", "-executable", "-prune", "-o"),
            *("(", *special, "-o", *unreadable, ")", "-printf", "%y%p", "-quit"),
        ],
        capture_output=True,
        cwd="/",
        **as_user,
    )
    kind, path = done.stdout[:1], done.stdout[1:].decode(errors="replace")
    if kind in (b"s", b"p"):
        name = "socket" if kind == b"s" else "pipe"
        return f"{path} is a {name}, through which an app could send data; move it"
    return _unreadable(directory, path) if kind or done.returncode else ""


def _unreadable(directory: pathlib.Path, path: str = "") -> str:
    return (
        f"the agent cannot read {path or directory}; allow that, for the service with `sudo setfacl -R -m "
        f"u:hanse:rX {shlex.quote(str(directory))}`. It must also be able to enter each directory above"
    )


def _overlap(first: pathlib.Path, second: pathlib.Path) -> bool:
    first, second = (pathlib.Path(os.path.realpath(path)) for path in (first, second))
    return first.is_relative_to(second) or second.is_relative_to(first)
