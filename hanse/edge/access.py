"""How an owner reaches an edge: the datasets and policies, the apps that wait, and the audit log.

`OnCluster` asks the edge's API server. `machine_access` has the same for the edge on this machine, and
`simulated_edges` for an edge of a simulation.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import Concatenate, ParamSpec, Protocol, TypeVar

from federation.api import dataset
from federation.kube import client, errors
from hanse.common.api_server import users
from hanse.common.session.errors import Failed
from hanse.common.session.session import Session
from hanse.edge import machine_access, machines
from hanse.edge.audit import audit_sources
from hanse.edge.reviews import app_reviews

POLICY, DATASET = "EdgePolicy", "EdgeDataset"
_TRIES = 5

_P = ParamSpec("_P")
_T = TypeVar("_T")

Annotate = Callable[[client.Object], Mapping[str, str]]
"""Takes the current policy, and returns the annotations to change. An empty text removes one."""


class Edge(Protocol):
    """One edge. Its methods raise Refused, Failed, KubernetesError and OSError."""

    @property
    def session(self) -> Session: ...

    @property
    def namespace(self) -> str: ...

    async def objects(self, kind: str) -> Sequence[client.Object]:
        """Return the policies or the datasets, with their statuses."""

    async def annotate_policy(self, name: str, change: Annotate) -> None: ...

    async def add_policy(self, policy: client.Object) -> None: ...

    async def remove_policy(self, name: str) -> None: ...

    async def mark_reload(self, name: str, mark: str) -> None:
        """Make an EdgeDataset's annotation for reloads end with this text."""

    async def may(self, verb: str, name: str = "") -> bool:
        """Return whether the user may do this with a policy."""

    async def user(self) -> str:
        """Return the user's name; empty if it is not known."""

    async def app(self, digest: str) -> app_reviews.App | None:
        """Return an app that waits, was approved or has run, if the edge has it. Also raises AppError."""

    async def audit_log(self, scratch: Path) -> audit_sources.Source:
        """Return the audit log, without starting a pod. scratch: a directory for a copy."""

    def has_begun_log(self) -> bool:
        """Whether something other than its heads shows that the audit log has had lines."""


@dataclasses.dataclass(frozen=True)
class OnCluster:
    """The edge of a connected session, with the permissions of its kubeconfig."""

    session: Session
    namespace: str

    async def objects(self, kind: str) -> Sequence[client.Object]:
        return (await self.session.api.list(kind, self.namespace)).items

    async def annotate_policy(self, name: str, change: Annotate) -> None:
        for _ in range(_TRIES):  # the agent often writes, too
            policy = await self.session.api.get(POLICY, name, self.namespace)
            metadata = {
                "resourceVersion": policy["metadata"]["resourceVersion"],
                "annotations": {key: text or None for key, text in change(policy).items()},
            }
            try:
                await self.session.api.patch(POLICY, name, self.namespace, {"metadata": metadata})
            except errors.Conflict:
                continue
            return
        raise Failed(f"EdgePolicy {name} changed during each of {_TRIES} tries; try it again")

    async def add_policy(self, policy: client.Object) -> None:
        await self.session.api.create(policy)

    async def remove_policy(self, name: str) -> None:
        await self.session.api.delete(POLICY, name, self.namespace)

    async def mark_reload(self, name: str, mark: str) -> None:
        metadata = {"annotations": {dataset.RELOAD_ANNOTATION: mark}}
        await self.session.api.patch(DATASET, name, self.namespace, {"metadata": metadata})

    async def may(self, verb: str, name: str = "") -> bool:
        return await self.session.api.may(verb, POLICY, self.namespace, name)

    async def user(self) -> str:
        return await users.own_name(self.session.api)

    async def app(self, digest: str) -> app_reviews.App | None:
        return await app_reviews.stored(self.session.api, self.namespace, digest)

    async def audit_log(self, scratch: Path) -> audit_sources.Source:
        return await audit_sources.download(self.session, self.namespace, scratch / "lines", needs_gate=True)

    def has_begun_log(self) -> bool:
        """The head in the policies' statuses outlasts the log's files."""
        return False


def run(
    session: Session,
    namespace: str,
    work: Callable[Concatenate[Edge, _P], Awaitable[_T]],
    *args: _P.args,
    **kwargs: _P.kwargs,
) -> _T:
    """Like `Session.run`, for work whose first argument is the edge on this machine or in this namespace."""
    if (machine := machines.find(session)) is not None:

        async def on_machine() -> _T:
            return await work(machine_access.OnMachine(session, machine), *args, **kwargs)

        return session.complete(on_machine())
    return session.run(lambda connected: work(OnCluster(connected, namespace), *args, **kwargs))
