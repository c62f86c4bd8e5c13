"""Finds audit logs: in a file, a directory, a simulation's results, or on an edge.

Importing what a simulation, a standalone edge or a cluster needs takes as long as reading 20,000 lines, so
each function imports its own part.
"""

from __future__ import annotations

import contextlib
import dataclasses
import json
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import pydantic

from federation.api import meta, sentences
from federation.audit import files
from federation.kube import errors
from federation.system import scratch, strict_paths
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session

if TYPE_CHECKING:
    from federation.kube import client
    from hanse.edge import machines

_CLAIM = "hanse-gate"
_VOLUME = "/var/lib/hanse-gate/claim"
_AGENT_LABELS = "app.kubernetes.io/name=hanse,app.kubernetes.io/component=agent"
_HEAD = pydantic.TypeAdapter[files.Head | None](files.Head | None)


class NoGate(Refused):
    """The agent's pod does not run now."""


@dataclasses.dataclass(frozen=True)
class Source:
    """One edge's log. The heads were read before the lines, so a growing log contains them.

    own_head: stored with the lines. published_head: stored in the edge's API server.
    """

    title: str
    segments: Sequence[Path]
    own_head: files.Head | None = None
    published_head: files.Head | None = None


@contextlib.contextmanager
def opened(
    session: Session, place: str, cluster: str, namespace: str, *, after: int = 0, needs_gate: bool = False
) -> Iterator[list[Source]]:
    """Yield the audit logs at a place.

    place: empty for this machine's or the kubeconfig's edge. cluster: of a simulation. Raises: Refused.

    after: an edge need not send the lines up to this number.
    needs_gate: raise NoGate if none runs, instead of starting a pod that reads its claim.
    """
    if place:
        yield _at(Path(place)) or _of_simulation(session, place, cluster)
        return
    if cluster:
        raise Refused("--cluster chooses an edge of a simulation; pass the run, or use --context")
    from hanse.edge import machines

    if (machine := machines.find(session)) is not None:
        yield [of_machine(machine)]
        return
    if not session.names_cluster and not session.has_cluster():
        raise Refused("there is no kubeconfig; pass a simulation, a log's directory, or --kubeconfig")
    with scratch.directory("audit") as directory:
        yield [session.run(download, namespace, directory / "lines", after=after, needs_gate=needs_gate)]


def _at(place: Path) -> list[Source]:
    """Return the log in this file or directory, if there is one."""
    if place.exists() and not place.is_dir():
        return [Source(str(place), [place])]
    for directory in (place, place / files.DIRECTORY, place / "state" / files.DIRECTORY):
        if directory.is_dir() and ((directory / files.HEAD).exists() or files.segments(directory)):
            return [in_directory(str(directory), directory)]
    return []


def _of_simulation(session: Session, run: str, cluster: str) -> list[Source]:
    from hanse.results import outcomes, run_finder

    place = run_finder.simulation(session, run)
    edges = {path.name: path for path in sorted((place / outcomes.AUDIT_LOGS).glob("[!.]*"))}
    if not edges:
        raise Refused(
            f"{place} has no audit log; a simulation with local processes stores one at its end, "
            "with many edges only for restricted ones or with --no-pool"
        )
    if cluster and cluster not in edges:
        raise Refused(f"{place} has no audit log of {cluster}; choose {sentences.listed(list(edges))}")
    return [in_directory(name, path) for name, path in edges.items() if cluster in ("", name)]


def in_directory(title: str, directory: Path) -> Source:
    head = files.head_in(directory)
    return Source(title, files.segments(directory), head)


def of_machine(machine: machines.Machine) -> Source:
    title, directory, published_head = (
        machine.config.cluster,
        machine.at.audit,
        machine.read_status().audit_head,
    )
    source = in_directory(title, directory) if strict_paths.is_dir(directory) else Source(title, [])
    return dataclasses.replace(source, published_head=published_head)


async def download(
    session: Session, namespace: str, copy: Path, *, after: int = 0, needs_gate: bool = False
) -> Source:
    """Write an edge's lines into the file `copy`. The options are those of `opened`."""
    from federation.kube import containers

    claim = await kube_api.absent_is_none(session.api.get("PersistentVolumeClaim", _CLAIM, namespace))
    published_head = await _published_head(session.api, namespace, claim)
    first_line = b""
    async with _reader(session, namespace, claim, needs_gate) as (pod, container, volume):
        command = ("python3", "-m", "federation.audit", volume, *([str(after)] if after else []))
        with copy.open("wb") as file:
            async for block in containers.output_of(
                session.api, namespace, pod, command, container=container
            ):
                start = 0 if first_line.endswith(b"\n") else block.find(b"\n") + 1 or len(block)
                first_line += block[:start]
                file.write(block[start:])
    try:
        own_head = _HEAD.validate_json(first_line)
    except ValueError as error:
        raise Refused(f"Pod {pod} sent no audit log; use the `hanse` of the agent's version") from error
    return Source(session.context or "this edge", [copy], own_head, published_head)


async def _published_head(
    api: client.Client, namespace: str, claim: client.Object | None
) -> files.Head | None:
    """Return the head in the policies' statuses; without one, the head that `hanse leave` has kept."""
    from federation.api import policy

    statuses = []
    with contextlib.suppress(errors.NotFound):  # leaving may have removed the kind
        policies = (await api.list(policy.EdgePolicy.INFO.kind, namespace)).items
        statuses = [(resource.get("status") or {}).get("audit") or {} for resource in policies]
    try:
        if not any(status.get("head") for status in statuses):
            statuses = [json.loads(_annotation(claim, "audit-head") or "{}")]
        heads = [
            files.Head(int(status["sequence"]), str(status["head"]), str(status["publicKey"]))
            for status in statuses
            if status.get("head")
        ]
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise Refused(
            f"the annotation {meta.GROUP}/audit-head of PVC {_CLAIM} is damaged; restore or remove it"
        ) from error
    return max(heads, key=lambda head: head.sequence, default=None)


@contextlib.asynccontextmanager
async def _reader(
    session: Session, namespace: str, claim: client.Object | None, needs_gate: bool
) -> AsyncIterator[tuple[str, str, str]]:
    """Yield a pod, its container, and where that has the gate's volume."""
    from hanse.edge.datasets import uploads

    for pod in (await session.api.list("Pod", namespace, labels=_AGENT_LABELS)).items:
        for container in pod["status"].get("containerStatuses") or ():
            is_running = "running" in container["state"] and "deletionTimestamp" not in pod["metadata"]
            if container["name"] == "gate" and is_running:
                yield pod["metadata"]["name"], "gate", _VOLUME
                return
    if needs_gate:
        raise NoGate(f"no gate runs in namespace {namespace}")
    if claim is None:
        raise Refused(
            f"namespace {namespace} has neither a running gate nor the PVC {_CLAIM}; choose an edge with "
            "--context, or pass a simulation"
        )
    image = _annotation(claim, "reader-image")
    if not image and not (await session.api.list("Deployment", namespace, labels=_AGENT_LABELS)).items:
        raise Refused(
            "no agent is installed whose image could read the log; set that image with `kubectl -n "
            f"{namespace} annotate pvc {_CLAIM} {meta.GROUP}/reader-image=IMAGE`"
        )
    session.note(f"no gate runs, so a temporary pod reads PVC {_CLAIM}")
    async with uploads.claim_pod(session, namespace, _CLAIM, image, read_only=True) as name:
        yield name, "", str(uploads.CLAIM)


def _annotation(claim: client.Object | None, name: str) -> str:
    annotations = (claim["metadata"].get("annotations") or {}) if claim else {}
    return str(annotations.get(f"{meta.GROUP}/{name}", ""))
