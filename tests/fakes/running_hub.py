"""A real hub in the test's process, and an agent whose messages the test writes."""

import asyncio
import contextlib
import dataclasses
import datetime as dt
import pathlib
import secrets
from collections.abc import AsyncIterator, Callable, Mapping
from typing import Any

import grpc
import grpc.aio
import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from coordinator.operator import config, local_hub, server
from coordinator.operator.enrollment import tokens
from federation.apps import bundle
from federation.kube import object_watch, stores
from federation.runtime import interface as runtimes
from federation.system.version import VERSION
from federation.trust import credentials, keys, pinning
from federation.wire import denials
from federation.wire import hanse_pb2 as pb
from federation.wire import hanse_pb2_grpc as pb_grpc
from tests.fakes import apps, waiting
from tests.fakes.runtime import FakeRuntime
from tests.fakes.stores import Intercepted

TRAINING = stores.Key("FederatedTraining", "hospitals", "cardiology")
SCHEMA_DIGEST = f"sha256:{'5c' * 32}"


class LocalHub:
    """A running hub with one training, and what a test needs of it."""

    def __init__(
        self,
        directory: pathlib.Path,
        minimum: int = 1,
        publish: Callable[[Mapping[str, Any]], None] | None = None,
        **changes: Any,
    ) -> None:
        self.directory = directory
        self.endpoints: config.Endpoints
        self.runtime = FakeRuntime()
        code = "client = server = None\n" + "# padding\n" * 60_000
        self.packed = bundle.pack(apps.write(directory / "manifests" / "app", code=code))
        (directory / "manifests" / "training.yaml").write_text(
            "apiVersion: hanse.dev/v1alpha1\nkind: FederatedTraining\n"
            "metadata: {name: hospitals, namespace: cardiology}\n"
            "spec:\n  app: {source: {path: app}}\n  dataset: heart\n"
            f"  clusters: {{minimum: {minimum}}}\n  server: {{maximumRestarts: 1}}\n"
        )
        self.tokens: list[tokens.Token] = []
        records = []
        for approves, cluster in ((True, ""), (True, ""), (False, ""), (True, "zurich"), (True, "zurich")):
            token, record = tokens.create(
                secrets.token_bytes(tokens.ID_BYTES + tokens.SECRET_BYTES),
                expires_at=dt.datetime.now(dt.UTC) + dt.timedelta(hours=1),
                approves=approves,
                cluster=cluster,
            )
            self.tokens.append(token)
            records.append(config.JoinToken.of(record))
        settings = config.CoordinatorConfig(
            state_directory=directory / "state",
            resources=(directory / "manifests",),
            join_tokens=tuple(records),
            start_grace_seconds=0,
            **changes,
        )
        parts = local_hub.gather(settings, publish=publish, runtime=self.runtime)
        self.store = Intercepted(parts.store)
        self.app = server.Coordinator(
            settings, parts=dataclasses.replace(parts, store=self.store), publish=publish
        )

    async def join(
        self, cluster: str, token: int = 0, key: ec.EllipticCurvePrivateKey | None = None
    ) -> credentials.CredentialDirectory:
        """Join as an edge does: pinned CA, a key that stays here; a new one if none is given."""
        endpoints = self.endpoints
        key = key or keys.generate()
        pinned = await pinning.dial(endpoints.enrollment_address, endpoints.ca_pin, trust_domain=None)
        async with pinned.channel as channel:
            reply = await pb_grpc.EnrollmentStub(channel).Join(
                pb.JoinRequest(
                    token=self.tokens[token].text,
                    cluster=cluster,
                    csr_pem=keys.request(key),
                    agent_version=VERSION,
                    labels={"region": "europe"},
                )
            )
        assert reply.control_address == endpoints.control_address
        own = credentials.CredentialDirectory(self.directory / cluster)
        own.write(keys.to_pem(key), reply.certificate.chain_pem, reply.certificate.trust_bundle_pem)
        return own

    def channel(self, own: credentials.CredentialDirectory) -> grpc.aio.Channel:
        """Dial the control listener."""
        return own.channel(self.endpoints.control_address, self.endpoints.control_server_name)

    async def until(
        self, holds: Callable[[dict[str, Any]], bool], key: stores.Key = TRAINING
    ) -> dict[str, Any]:
        """Wait until a resource's status is as a test wants it."""
        status: dict[str, Any] = {}
        async for change in object_watch.follow(self.app.store, key.kind):
            if change.type != object_watch.LISTED and stores.key_of(change.object) == key:
                status = change.object.get("status") or {}
                if status and holds(status):
                    return status
        raise AssertionError(status)

    async def until_used(self, token: int) -> None:
        """Wait until the token can admit no other cluster."""
        used = self.directory / "state" / "used-tokens" / f"{self.tokens[token].token_id}.json"
        await waiting.until_async(lambda: used.exists() and "cluster" in used.read_text())

    async def aggregator(self) -> runtimes.Workload:
        """The aggregator's workload, once it was started."""
        await waiting.until_async(lambda: self.runtime.running)
        return next(iter(self.runtime.running.values()))


class Agent:
    """An edge agent's session, by hand."""

    def __init__(self, channel: grpc.aio.Channel) -> None:
        self.stub = pb_grpc.ControlStub(channel)
        self.call = self.stub.Session()

    async def say_hello(self, instance: str = "by-hand", agent_version: str = VERSION, **fields: Any) -> None:
        await self.call.write(
            pb.AgentMessage(
                hello=pb.AgentHello(
                    protocol=pb.ProtocolRange(oldest=1, newest=1),
                    agent_version=agent_version,
                    instance=instance,
                    **fields,
                )
            )
        )

    async def hello(self, **fields: Any) -> pb.AgentWelcome:
        await self.say_hello(**fields)
        welcome = await self.read()
        assert welcome.WhichOneof("body") == "welcome"
        return welcome.welcome

    async def offer(self, *names: str) -> None:
        offered = [
            pb.OfferedDataset(name=name, examples=7, schema_digest=SCHEMA_DIGEST, keeps_results=True)
            for name in names
        ]
        await self.call.write(pb.AgentMessage(datasets=pb.OfferedDatasets(datasets=offered)))

    async def report(self, uid: str, state: pb.AssignmentState, reason: str = "", message: str = "") -> None:
        status = pb.AssignmentStatus(uid=uid, state=state, reason=reason, message=message)
        await self.call.write(pb.AgentMessage(assignment=status))

    async def read(self) -> pb.HubMessage:
        message = await self.call.read()
        assert isinstance(message, pb.HubMessage), message
        return message

    async def assignment(
        self, predicate: Callable[[pb.Assignment], bool] = lambda entry: True
    ) -> pb.Assignment:
        while True:
            message = await self.read()
            for entry in message.assignments.assignments:
                if predicate(entry):
                    return entry

    async def take_part(self) -> pb.Assignment:
        """Offer data as any agent does, and return what is asked of them."""
        await self.hello()
        await self.offer("heart")
        return await self.assignment()


@contextlib.asynccontextmanager
async def listening(hub: LocalHub) -> AsyncIterator[LocalHub]:
    """The hub from its start to its end; it plans nothing yet."""
    hub.endpoints = await hub.app.start()
    try:
        yield hub
    finally:
        await hub.app.stop()


@contextlib.asynccontextmanager
async def planning(hub: LocalHub) -> AsyncIterator[None]:
    """While it says what is asked of whom."""
    work = asyncio.create_task(hub.app.run())
    try:
        yield
    finally:
        work.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await work


@contextlib.asynccontextmanager
async def running(hub: LocalHub) -> AsyncIterator[LocalHub]:
    """All of a hub's work, from its start to its end."""
    async with listening(hub), planning(hub):
        yield hub


@pytest.fixture
async def hub(tmp_path: pathlib.Path) -> AsyncIterator[LocalHub]:
    """A hub whose training needs one cluster."""
    async with running(LocalHub(tmp_path)) as started:
        yield started


async def denied(call: Any) -> denials.Reason | None:
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await call
    denial = denials.from_rpc_error(caught.value)
    return denial.reason if denial else None
