"""What the agent says in the statuses of its owner's objects, over an API server that may be away."""

import asyncio
import copy
import datetime as dt
from collections.abc import AsyncIterator, Mapping
from typing import Any, cast

import pytest

from edge_agent.agent.owner import owner_usage, owner_watch
from federation.api.owner_rules import approvals, dataset_privacy
from federation.kube import errors, stores

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]

DATASET = {
    "apiVersion": "hanse.dev/v1alpha1",
    "kind": "EdgeDataset",
    "metadata": {"name": "heart", "namespace": "hanse", "uid": "u", "generation": 1, "resourceVersion": "1"},
    "spec": {"name": "heart", "volume": {"configMap": {"name": "heart"}}},
}


class Api:
    """An API server with one EdgeDataset. Watches report each change of its status."""

    def __init__(self) -> None:
        self.is_away = False
        self.dataset: dict[str, Any] = copy.deepcopy(DATASET)
        self.changes: asyncio.Queue[dict[str, Any]] = asyncio.Queue()

    async def list(self, kind: str, namespace: str | None = None, **_: Any) -> stores.Listing:
        return stores.Listing((copy.deepcopy(self.dataset),) if kind == "EdgeDataset" else (), "1")

    async def watch(
        self, kind: str, version: str, namespace: str | None = None, **_: Any
    ) -> AsyncIterator[stores.Change]:
        while True:
            if kind != "EdgeDataset":
                await asyncio.Event().wait()
            yield stores.Change("MODIFIED", await self.changes.get())

    async def get(self, kind: str, name: str, namespace: str = "") -> dict[str, Any]:
        self._arrive()
        return {"kind": kind, "metadata": {"name": name}}

    async def replace_status(
        self, kind: str, name: str, namespace: str, status: Mapping[str, Any], **_: Any
    ) -> dict[str, Any]:
        self._arrive()
        self.dataset["status"] = dict(status)
        self.changes.put_nowait(copy.deepcopy(self.dataset))
        return self.dataset

    def _arrive(self) -> None:
        if self.is_away:
            raise errors.Unreachable("the API server is unreachable")

    def in_use(self) -> str:
        conditions = self.dataset["status"]["conditions"]
        return next(str(entry["status"]) for entry in conditions if entry["type"] == "InUse")


class Buckets:
    """Stands in for the buckets; no dataset uses one."""

    async def run(self, on_change: Any) -> None:
        await asyncio.Event().wait()

    async def prune(self, offered: Any, unreadable: Any) -> None:
        return


async def test_a_status_that_could_not_be_written_is_written_later() -> None:
    """A training ends while the edge's API server is unreachable. Its dataset must not stay marked as in
    use.
    """
    api = Api()
    owner = owner_watch.Owner(
        cast(Any, api),
        "hanse",
        buckets=cast(Any, Buckets()),
        now=lambda: dt.datetime(2026, 6, 1, tzinfo=dt.UTC),
    )
    work = asyncio.create_task(owner.run())
    await owner.declared()
    owner.set_usage(owner_usage.Usage(trainings={"heart": ["cardiology/hospitals"]}))
    await asyncio.sleep(60)
    assert api.in_use() == "True"
    api.is_away = True
    owner.set_usage(owner_usage.Usage())
    await asyncio.sleep(60)
    api.is_away = False
    await asyncio.sleep(60)
    assert api.in_use() == "False"
    work.cancel()
    await asyncio.gather(work, return_exceptions=True)


async def test_an_invalid_resource_gets_a_status_that_says_why() -> None:
    api = Api()
    api.dataset["spec"]["privacy"] = None
    owner = owner_watch.Owner(
        cast(Any, api),
        "hanse",
        buckets=cast(Any, Buckets()),
        now=lambda: dt.datetime(2026, 6, 1, tzinfo=dt.UTC),
    )
    work = asyncio.create_task(owner.run())
    assert (await owner.declared()).offers == ()
    await asyncio.sleep(60)
    assert {condition["reason"] for condition in api.dataset["status"]["conditions"]} == {"InvalidSpec"}
    work.cancel()
    await asyncio.gather(work, return_exceptions=True)


async def test_a_request_that_names_the_installed_packages_waits_once() -> None:
    owner = owner_watch.Owner(cast(Any, Api()), "hanse", buckets=cast(Any, Buckets()), now=dt.datetime.now)
    terms = approvals.Terms(training="lab/paper", dataset="heart")
    request = approvals.ApprovalRequest(
        terms=terms, rule="ask", installed=approvals.Installed(image="client")
    )
    owner.set_usage(owner_usage.Usage(waiting={"paper": [request, request.model_copy()]}))
    assert owner.read_state().waiting == {"paper": (request,)}


async def test_a_restarted_agent_keeps_the_published_budget_until_it_knows_a_newer_one() -> None:
    api = Api()
    api.dataset["spec"]["privacy"] = {"recordKey": "person"}
    api.dataset["status"] = {"privacy": {"spentEpsilon": "1", "leftEpsilon": "3"}}
    owner = owner_watch.Owner(
        cast(Any, api),
        "hanse",
        buckets=cast(Any, Buckets()),
        now=lambda: dt.datetime(2026, 6, 1, tzinfo=dt.UTC),
    )
    work = asyncio.create_task(owner.run())
    owner.set_usage(owner_usage.Usage(reloaded={"heart": "monday", "lungs": "friday"}))
    await asyncio.sleep(60)
    assert api.dataset["status"]["reloaded"] == "monday"
    assert api.dataset["status"]["privacy"]["leftEpsilon"] == "3"

    budget = dataset_privacy.PrivacyStatus.model_validate({"spentEpsilon": "2", "leftEpsilon": "2"})
    owner.set_usage(owner_usage.Usage(budgets={"heart": budget}, empty_datasets=frozenset({"heart"})))
    await asyncio.sleep(60)
    assert api.dataset["status"]["privacy"]["leftEpsilon"] == "2"
    available = api.dataset["status"]["conditions"][0]
    assert (available["type"], available["status"]) == ("Available", "False")
    work.cancel()
    await asyncio.gather(work, return_exceptions=True)
