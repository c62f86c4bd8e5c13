"""A real agent in the test's process, and a hub whose messages the test writes."""

import asyncio
import contextlib
import datetime as dt
import pathlib
import random
from collections.abc import AsyncIterator, Callable

import grpc.aio
import pytest

from coordinator.access import authorisation, interceptors
from edge_agent.agent import agent as agents
from edge_agent.agent import config as agent_config
from edge_agent.agent import credentials, hub_access
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.owner import owner_files
from edge_agent.agent.platforms import process_backend
from federation.apps import bundle
from federation.system import tasks
from federation.system.version import VERSION
from federation.trust import credentials as trust
from federation.trust import identity as identities
from federation.wire import denials, hanse_pb2, hanse_pb2_grpc
from federation.wire.bandwidth import throttling
from tests.fakes import certificates as fakes
from tests.fakes import waiting
from tests.fakes.runtime import FakeRuntime

CLUSTER = identities.ClusterIdentity(fakes.TRUST_DOMAIN, "budapest")
COORDINATOR = identities.CoordinatorIdentity(fakes.TRUST_DOMAIN)
ENROLLMENT_SCOPE = authorisation.enrollment_scope(fakes.TRUST_DOMAIN)


class AgentsHub(hanse_pb2_grpc.EnrollmentServicer, hanse_pb2_grpc.ControlServicer):
    """Enrolls every agent that has the token, stores its reports, and sends the test's assignments."""

    def __init__(self, authority: fakes.Authority, app: bundle.Bundle) -> None:
        self.authority = authority
        self.app = app
        self.heard: asyncio.Queue[hanse_pb2.AgentMessage] = asyncio.Queue()
        self.to_say: asyncio.Queue[hanse_pb2.HubMessage | denials.Denial | None] = asyncio.Queue()
        self.guard = interceptors.Guard(authorisation.control_scope(fakes.TRUST_DOMAIN))
        self.control_address = ""
        self.joins = 0
        self.version = VERSION
        self.directory = pathlib.Path()
        self.lifetime = dt.timedelta(hours=1)

    def certify(self, csr_pem: bytes, identity: identities.Identity) -> hanse_pb2.CertificateReply:
        from coordinator.operator.enrollment import certificate_authority

        chain = certificate_authority.issue(
            self.authority.ca,
            csr_pem,
            identity,
            now=self.authority.now,
            lifetime=self.lifetime,
            serial=9000 + self.joins,
        )
        assert isinstance(chain, bytes)
        return hanse_pb2.CertificateReply(chain_pem=chain, trust_bundle_pem=self.authority.bundle_pem)

    async def Join(self, request, context):
        self.joins += 1
        if request.token != "hanse_1.secret":
            await deny(context, denials.denial(denials.Reason.TOKEN_UNKNOWN))
        return hanse_pb2.JoinReply(
            certificate=self.certify(request.csr_pem, CLUSTER),
            control_address=self.control_address,
            control_server_name=COORDINATOR.server_name,
        )

    async def IssueClientCertificate(self, request, context):
        identity = identities.ClientIdentity(
            fakes.TRUST_DOMAIN, CLUSTER.cluster, request.namespace, request.name, request.dataset
        )
        return self.certify(request.csr_pem, identity)

    async def FetchBundle(self, request, context):
        data = self.app.data[request.offset :]
        for start in range(0, len(data), 100):
            yield hanse_pb2.BundleChunk(data=data[start : start + 100])

    async def Session(self, requests, context):
        hello = await anext(aiter(requests))
        assert hello.WhichOneof("body") == "hello"
        yield hanse_pb2.HubMessage(
            welcome=hanse_pb2.AgentWelcome(
                protocol=1, heartbeat_interval_seconds=60, hub="hub.example", version=self.version
            )
        )

        async def listen() -> None:
            async for message in requests:
                self.heard.put_nowait(message)

        listening = asyncio.create_task(listen())
        try:
            while (message := await self.to_say.get()) is not None:
                if isinstance(message, denials.Denial):
                    await deny(context, message)
                yield message
        finally:
            listening.cancel()

    def install_anew(self) -> None:
        """Use another CA for new connections, at the same addresses."""
        fakes.Authority().server(COORDINATOR).directory(self.directory)

    async def hear(self, kind: str) -> object:
        """Return the next message of this kind."""
        while True:
            message = await self.heard.get()
            if message.WhichOneof("body") == kind:
                return getattr(message, kind)

    async def hear_state(self, state: str, saying: str = "") -> hanse_pb2.AssignmentStatus:
        """Return the next status of this state that says this."""
        while True:
            status = await self.hear("assignment")
            name = hanse_pb2.AssignmentState.Name(status.state)
            if name == f"ASSIGNMENT_STATE_{state}" and saying in status.message:
                return status

    async def hear_until_running(self) -> list[hanse_pb2.AssignmentStatus]:
        """Return every status up to the first that says that the client runs."""
        reports = [await self.hear("assignment")]
        while reports[-1].state != hanse_pb2.ASSIGNMENT_STATE_RUNNING:
            reports.append(await self.hear("assignment"))
        return reports

    def want(self, *assignments: hanse_pb2.Assignment) -> None:
        self.to_say.put_nowait(
            hanse_pb2.HubMessage(assignments=hanse_pb2.Assignments(assignments=assignments))
        )

    async def want_until(
        self, state: str, saying: str, assignment: hanse_pb2.Assignment
    ) -> hanse_pb2.AssignmentStatus:
        """Send the assignments repeatedly until the agent reports this, because a report at the end of a
        session is lost.
        """
        listening = asyncio.create_task(self.hear_state(state, saying))
        while not listening.done():
            self.want(assignment)
            await asyncio.wait({listening}, timeout=waiting.POLL_SECONDS)
        return listening.result()

    async def want_nothing_until(self, holds: Callable[[], bool]) -> None:
        """Want nothing, again and again until something is the case."""
        while not holds():
            self.want()
            await asyncio.sleep(waiting.POLL_SECONDS)

    def assignment(self, **fields: object) -> hanse_pb2.Assignment:
        return hanse_pb2.Assignment(
            uid="u1",
            namespace="cardiology",
            name="hospitals",
            dataset="heart-disease",
            app_digest=self.app.digest,
            app=hanse_pb2.AppSource(bundle=True),
            aggregator_address="127.0.0.1:9",
            aggregator_server_name="hospitals.cardiology.aggregator.hanse.local",
            **{"run_config_json": '{"lr": 0.5}'} | fields,
        )


async def deny(context: grpc.aio.ServicerContext, denial: denials.Denial) -> None:
    await context.abort(
        getattr(grpc.StatusCode, denial.status), denial.message, denials.trailing_metadata(denial)
    )


SCHEMA_DIGEST = f"sha256:{'5c' * 32}"
DATASET = """
apiVersion: hanse.dev/v1alpha1
kind: EdgeDataset
metadata: {name: heart, namespace: default}
spec:
  name: heart-disease
  volume: {configMap: {name: heart-rows}}
  nodeConfig: {data-path: $(MOUNT_PATH)/rows.csv, fold: 3}
  declare: {examples: 294, schemaDigest: "%s"}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: heart-rows, namespace: default}
data: {rows.csv: "1,2,3"}
"""
POLICY = """
apiVersion: hanse.dev/v1alpha1
kind: EdgePolicy
metadata: {name: owner, namespace: default}
spec: {rules: [{name: cardiology-only, effect: %s, approval: Automatic}]}
"""


class RunningAgent:
    """An agent with its directories and its runtime, running in the background."""

    def __init__(self, tmp_path: pathlib.Path, hub: AgentsHub, enrollment_address: str) -> None:
        self.hub = hub
        self.declared = tmp_path / "declared"
        self.declared.mkdir()
        (self.declared / "data.yaml").write_text(DATASET % SCHEMA_DIGEST)
        self.allow("Allow")
        self.paths = client_workloads.AgentPaths(tmp_path / "state")
        (tmp_path / "token").write_text("hanse_1.secret\n")
        self.invitation = agent_config.AgentConfig(
            cluster=CLUSTER.cluster,
            enrollment_address=enrollment_address,
            token_file=tmp_path / "token",
            ca_pin=hub.authority.pin,
            trust_domain=fakes.TRUST_DOMAIN,
            state_directory=tmp_path,
            resource_directory=tmp_path,
        )
        self.runtime = FakeRuntime()
        self.now = hub.authority.now
        self.leaving = asyncio.Event()
        self.backend_type = process_backend.ProcessBackend

    def allow(self, effect: str) -> None:
        (self.declared / "policy.yaml").write_text(POLICY % effect)

    async def enroll(self) -> credentials.Enrollment:
        return await credentials.enroll(
            self.invitation, self.paths.identity, rng=random.Random(1), now=lambda: self.now
        )

    async def run(self) -> None:
        enrollment = await self.enroll()
        channel = trust.CredentialDirectory(self.paths.identity).reloading_channel(
            enrollment.control_address, enrollment.control_server_name, throttle=throttling.UNLIMITED
        )
        settings = agents.AgentSettings(
            cluster=CLUSTER.cluster,
            backend=self.backend_type(
                cluster=CLUSTER.cluster,
                paths=self.paths,
                runtime=self.runtime,
                directory=owner_files.Directory(self.declared),
                log_path=lambda name: self.paths.logs / f"{name}.log",
                log_level="INFO",
                gate_address="127.0.0.1:8444",
            ),
            stop_grace_seconds=1,
            rng=random.Random(1),
            now=lambda: self.now,
            leaving=self.leaving,
        )
        agent = agents.Agent(settings, agent_version=VERSION)

        async def stay_connected() -> None:
            async with agent.link_to(hub_access.Hub(channel, fakes.TRUST_DOMAIN)) as link:
                await link.run()

        try:
            await tasks.together(stay_connected(), agent.run())
        finally:
            await channel.close()


@pytest.fixture
async def hub(tmp_path: pathlib.Path) -> AsyncIterator[tuple[AgentsHub, str]]:
    """Give a hub on two listeners, and the address of the one for enrollment."""
    source = tmp_path / "app"
    source.mkdir()
    (source / "pyproject.toml").write_text('[project]\nname = "x"\nversion = "1"\n')
    (source / "client.py").write_text("app = None\n" * 40)
    hub = AgentsHub(fakes.Authority(), bundle.pack(source))
    async with listening(hub, tmp_path / "hub") as address:
        yield hub, address


@contextlib.asynccontextmanager
async def listening(hub: AgentsHub, directory: pathlib.Path) -> AsyncIterator[str]:
    """Serve the hub on two listeners, and yield the address of the one for enrollment."""
    hub.directory = directory
    store = hub.authority.server(COORDINATOR).directory(hub.directory)
    enrollment = grpc.aio.server(interceptors=[interceptors.Guard(ENROLLMENT_SCOPE)])
    control = grpc.aio.server(interceptors=[hub.guard])
    hanse_pb2_grpc.add_EnrollmentServicer_to_server(hub, enrollment)
    hanse_pb2_grpc.add_ControlServicer_to_server(hub, control)
    enrollment_port = enrollment.add_secure_port(
        "127.0.0.1:0", store.server_credentials(require_clients=False)
    )
    control_port = control.add_secure_port("127.0.0.1:0", store.server_credentials())
    hub.control_address = f"127.0.0.1:{control_port}"
    await enrollment.start()
    await control.start()
    try:
        yield f"127.0.0.1:{enrollment_port}"
    finally:
        await enrollment.stop(0)
        await control.stop(0)
