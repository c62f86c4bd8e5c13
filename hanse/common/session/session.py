"""`Session`: the cluster that the user chose, and where notes and progress go.

Each face of Hanse makes one and passes it to the library:

    plan = session.run(trainings.deletion, names)     # connects, and awaits deletion(session, names)
    session.run(trainings.delete, plan)
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import os
import shlex
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from pathlib import Path
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

from federation.kube import kubeconfig as kubeconfigs
from federation.kube.errors import NotConfigured
from hanse.common.api_server import kube_api
from hanse.common.session import event_loop, suggestions
from hanse.common.session.errors import Interrupted, Refused
from hanse.common.session.reporter import Reporter

if TYPE_CHECKING:  # importing aiohttp takes a fifth of a second
    from federation.kube import client

_P = ParamSpec("_P")
_T = TypeVar("_T")

FIELD_MANAGER = "hanse-cli"
RETRY_SECONDS = 5.0
"""How many seconds a request is retried if the API server is unreachable. A user is waiting."""

_KINDS_OF_TRAINING = frozenset({"ft", "federatedtraining", "federatedtrainings"})


class NoKubeconfig(Refused):
    """The user has named no cluster, and there is no default one."""


@dataclasses.dataclass(frozen=True)
class Session:
    """A session holds no resources. Only the copy that `run` and `connected` make has a connection."""

    kubeconfig: Path | None = None
    """As for kubectl (default: KUBECONFIG, ~/.kube/config, or the pod's service account)."""
    context: str | None = None
    reporter: Reporter = dataclasses.field(default_factory=Reporter)
    owns_process: bool = False
    """Whether the process is a command of Hanse. Only then does the library handle signals."""
    _api: client.Client | None = None

    # ---- work ----

    def run(
        self, work: Callable[Concatenate[Session, _P], Awaitable[_T]], *args: _P.args, **kwargs: _P.kwargs
    ) -> _T:
        """Connect, await `work` with the connected session as its first argument, and return its result.

        Raises: Error, KubernetesError, Interrupted.
        """

        async def with_connection() -> _T:
            async with self.connected() as session:
                return await work(session, *args, **kwargs)

        try:
            return self.complete(with_connection())
        except (KeyboardInterrupt, asyncio.CancelledError):
            raise Interrupted("interrupted") from None

    def complete(self, work: Coroutine[Any, Any, _T]) -> _T:
        """Await work that needs no connection. An interruption cancels it."""
        return event_loop.until_signal(work) if self.owns_process else event_loop.in_thread(work)

    @contextlib.asynccontextmanager
    async def connected(self) -> AsyncIterator[Session]:
        """Yield a copy of this session that has `api`. Raises: Refused, NotConfigured."""
        from federation.kube import client

        async with await client.Client.connect(
            self._kubeconfigs(), self.context, field_manager=FIELD_MANAGER, patience_seconds=RETRY_SECONDS
        ) as api:
            yield self.with_api(api)

    def with_api(self, api: client.Client) -> Session:
        """Return a copy of this session that uses a connection which the caller closes."""
        return dataclasses.replace(self, _api=api)

    @property
    def api(self) -> client.Client:
        assert self._api is not None, "call this function with Session.run"
        return self._api

    def note(self, text: str) -> None:
        self.reporter.note(text)

    # ---- the cluster; none of these sends a request ----

    @property
    def names_cluster(self) -> bool:
        """Whether the user has named a kubeconfig or a context."""
        return bool(self.kubeconfig or self.context)

    def has_cluster(self) -> bool:
        """Whether a kubeconfig or the pod's service account names a cluster."""
        try:
            self.own_namespace()
        except (Refused, NotConfigured):
            return False
        return True

    def own_namespace(self) -> str:
        """Return the namespace in which kubectl would look. Raises: Refused, NotConfigured."""
        files = self._kubeconfigs()
        if files is not None:
            return kubeconfigs.namespace(files, self.context)
        of_pod = kubeconfigs.SERVICE_ACCOUNT / "namespace"
        return of_pod.read_text().strip() if of_pod.is_file() else "default"

    def training_name(self, typed: str, namespace: str = "") -> str:
        """Return NAMESPACE/NAME of a training that was typed as that, or as its name.

        namespace: what `-n` says; without it, the namespace of the context counts. Raises: Refused.
        """
        kind, slash, name = typed.partition("/")
        if namespace and slash and kind != namespace and kind in _KINDS_OF_TRAINING:  # `ft/hospitals`
            typed, slash = name, ""
        if not slash:
            typed = f"{namespace or self.own_namespace()}/{typed}"
        elif namespace and kind != namespace:
            raise Refused(f"{typed}: -n {namespace} is a different namespace; omit one of the two")
        kube_api.namespaced(typed)
        return typed

    def _kubeconfigs(self) -> kubeconfigs.Files | None:
        """Return the kubeconfigs to use; None if there is none and this is a pod. Raises: Refused."""
        if self.kubeconfig is not None:
            if not self.kubeconfig.is_file():
                raise Refused(f"--kubeconfig {self.kubeconfig}: no such file")
            return self.kubeconfig
        named = [Path(part) for part in os.environ.get("KUBECONFIG", "").split(os.pathsep) if part]
        candidates = named or [Path.home() / ".kube" / "config"]
        if any(candidate.is_file() for candidate in candidates):
            return candidates
        if "KUBERNETES_SERVICE_HOST" in os.environ and not named:
            return None
        raise NoKubeconfig(
            f"there is no kubeconfig at {', '.join(map(str, candidates))}; pass one with --kubeconfig FILE"
        )

    # ---- commands that a message suggests ----

    def command(self, *words: str) -> str:
        """Return a command of `hanse` for the cluster of this session; it works when it is pasted."""
        return suggestions.command(*words, *self.cluster_options())

    def kubectl(self, *words: str) -> str:
        """Like `command`, for kubectl."""
        return " ".join(["kubectl", *words, *self.cluster_options()])

    def cluster_options(self) -> list[str]:
        options = (("--kubeconfig", self.kubeconfig), ("--context", self.context))
        return [word for name, value in options if value for word in (name, shlex.quote(str(value)))]
