"""Runs a scenario on real clusters: builds the images, creates the clusters, installs the hub, joins the
edges, trains, and fetches the model.

The manifests and the resulting model are the same as in `hanse simulate DIR`, where everything runs as local
processes. `federation` installs the programs, and `local.monitor` follows the training in both engines.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import fcntl
import functools
import hashlib
import os
import shutil
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator, Mapping
from pathlib import Path
from typing import TypeVar

from coordinator.models import training_status
from coordinator.models.training_view import Training
from coordinator.operator.kube import round_history as stored_rounds
from federation.kube import client, object_watch
from federation.kube import errors as kube_errors
from federation.models import round_history
from hanse.common.display import view
from hanse.common.session.errors import SimulationError, SimulationFailed
from hanse.common.session.session import Session
from hanse.hub.submitting import package_uploads
from hanse.installation.distribution import images
from hanse.results import live_status, outcomes
from hanse.simulation.clusters import federation, objects, pod_logs
from hanse.simulation.lab import base, choose, cluster_images, programs, state
from hanse.simulation.lab import interface as labs
from hanse.simulation.local import known_members, monitor, reviewed_apps, scenario

LAB = "simulation"
SETTLE_SECONDS = 20.0
"""An edge on a cluster responds after its agent has read the policies, which takes less than this time."""

TRAINING = "FederatedTraining"
TARGETS = images.DEFAULT

Result = TypeVar("Result")

Images = dict[str, str]
"""The names of the images, by target."""


@dataclasses.dataclass(frozen=True)
class Options:
    """Options of a run. provider: None for the one that works on this machine. keep_lab: do not delete the
    clusters.
    """

    results: Path
    provider: labs.Provider | None = None
    kubernetes: str = ""
    node_image: str = ""
    keep_lab: bool = False
    timeout_seconds: float | None = None


class Simulation:
    def __init__(self, plan: scenario.Scenario, options: Options, display: view.View) -> None:
        self._plan = plan = reviewed_apps.filled_in(plan)
        self._options = options
        self._view = display
        self._edges = tuple(edge.name for edge in plan.edges)
        self._monitor = monitor.Monitor(
            plan.title,
            len(plan.edges),
            display,
            settle_seconds=SETTLE_SECONDS,
            last_line=functools.partial(outcomes.last_client_line, options.results),
            logged_bytes=functools.partial(outcomes.logged_bytes, options.results),
        )

    async def run(self) -> outcomes.Outcome:
        """Run until the training ends or the timeout passes. Afterwards the clusters are deleted, unless they
        are kept.

        Raises: SimulationFailed, SimulationError.
        """
        with _exclusive_lab(), _as_simulation_errors():
            lab = choose.lab(LAB, requested=self._options.provider)
            # Clusters take minutes, so all that can refuse comes first, the quickest at the top.
            minor = self._options.kubernetes or choose.kubernetes(lab.provider)
            lab_plan = labs.LabSpec(LAB, self._edges, minor, self._options.node_image)
            for warning in lab.check(lab_plan):
                self._view.note(f"warning: {warning}")
            objects.hub(self._plan)
            built = await _run_uncancelled(self._images)
            await self._bring_up(lab, lab_plan)
            try:
                self._view.start("loading images into the clusters")
                await _run_uncancelled(built.load, lab)
                lab_federation = federation.Federation(lab, self._view.start)
                await self._install(lab_federation)
                return await self._train(lab, lab_federation, built.names)
            finally:
                await self._take_down(lab)

    async def _bring_up(self, lab: base.Lab, lab_plan: labs.LabSpec) -> None:
        try:
            await _run_uncancelled(lab.up, lab_plan, self._progress)
        except labs.LabError:
            raise  # the lab already existed, so this run must not delete it
        except labs.LabFailed as failure:
            where = self._keep_logs(failure)
            await self._take_down(lab)
            raise SimulationFailed(f"{failure.text}{where}") from failure
        except BaseException:
            await self._take_down(lab)
            raise

    async def _take_down(self, lab: base.Lab) -> None:
        if not self._options.keep_lab:
            await asyncio.to_thread(lab.down, self._progress)

    def _keep_logs(self, failure: labs.LabFailed) -> str:
        """Copy the logs of a cluster that did not start, as the lab is deleted. Say where they are."""
        if failure.logs is None:
            return ""
        log_directory = self._options.results / outcomes.LOGS
        log_directory.mkdir(parents=True, exist_ok=True)
        for log in failure.logs.glob("*.log"):
            shutil.copyfile(log, log_directory / f"lab.{log.name}")
        return f"; its logs are in {log_directory}"

    def _images(self) -> cluster_images.ClusterImages:
        additional = objects.images_for(self._plan)
        models: list[Path] = []
        if additional == images.WITH_TRANSFORMERS and not objects.brings_models(self._plan):
            models = objects.models_for(self._plan, os.environ)
            if not models:
                self._view.note(
                    "no model that the run config names is in the cache of Hugging Face, and pods cannot "
                    "download one; `hanse simulate` with local processes downloads it"
                )
        return cluster_images.build((*TARGETS, *additional), self._edges, self._view.start, models)

    async def _install(self, lab_federation: federation.Federation) -> None:
        await lab_federation.install_hub()
        absent = [edge for edge in self._edges if not await lab_federation.has_agent(edge)]
        await lab_federation.renew([edge for edge in self._edges if edge not in absent])
        await lab_federation.join_all(absent)
        await asyncio.gather(*map(lab_federation.mark_simulated, self._edges))
        self._view.start("applying each owner's dataset and policy on their cluster")
        await asyncio.gather(
            *(lab_federation.apply(edge.name, objects.edge(edge)) for edge in self._plan.edges)
        )
        if self._plan.training.spec.privacy.secure_aggregation:
            self._view.start("the owners exchange the keys of their gates")
            gate_keys = {
                edge.name: await lab_federation.gate_key(edge.name)
                for edge in self._plan.edges
                if any(resource.kind == "EdgePolicy" for resource in edge.resources)
            }
            for edge in self._plan.edges:
                await lab_federation.apply(edge.name, objects.edge(known_members.with_keys(edge, gate_keys)))

    async def _train(
        self, lab: base.Lab, lab_federation: federation.Federation, names: Images
    ) -> outcomes.Outcome:
        before, manifest = objects.hub(self._plan, names)
        namespace, name = manifest["metadata"]["namespace"], manifest["metadata"]["name"]
        # A simulation starts over, even if an interrupted one has left rounds that no stored model has.
        earlier = ("federatedtraining", "-n", namespace, f"--field-selector=metadata.name={name}")
        await lab_federation.kubectl(
            labs.HUB, "annotate", *earlier, "--overwrite", "hanse.dev/may-delete=true"
        )
        await lab_federation.kubectl(labs.HUB, "delete", *earlier)
        await lab_federation.apply(labs.HUB, before)
        self._view.start(f"applying the training {namespace}/{name}")
        async with contextlib.AsyncExitStack() as stack:
            apis = {
                cluster: await stack.enter_async_context(
                    await client.Client.connect(lab.kubeconfig(cluster), field_manager="hanse-cli")
                )
                for cluster in (labs.HUB, *self._edges)
            }
            logs = pod_logs.saving(_sources(apis, namespace, name), self._options.results / outcomes.LOGS)
            await stack.enter_async_context(logs)
            await lab_federation.apply(labs.HUB, [manifest])
            await package_uploads.upload(Session().with_api(apis[labs.HUB]), [manifest])
            status_writer = live_status.Writer(self._options.results)
            stack.callback(status_writer.close)
            await stack.enter_async_context(_clusters_copied(apis[labs.HUB], status_writer))
            statuses = _statuses(apis[labs.HUB], namespace, name, status_writer)
            outcome = await self._monitor.follow(
                statuses,
                monitor.Limits.of(
                    self._options.timeout_seconds, self._plan.training.spec.round.deadline_seconds
                ),
                functools.partial(stop, apis[labs.HUB], namespace, name, status_writer),
            )
            await self._fetch_rounds(apis[labs.HUB], namespace, name)
        if outcome.model is not None:
            await self._fetch(lab_federation, namespace, name, outcome)
        outcome.results = str(self._options.results)
        return outcome

    async def _fetch_rounds(self, api: client.Client, namespace: str, name: str) -> None:
        """Write the history of all rounds to the results."""
        try:
            rounds = await stored_rounds.read(api, namespace, name)
        except kube_errors.KubernetesError as error:
            self._view.note(f"the history of the rounds is not among the results: {error}")
            return
        lines = "".join(f"{round_history.to_line(record)}\n" for record in rounds)
        (self._options.results / round_history.FILE).write_text(lines, encoding="utf-8")

    async def _fetch(
        self, lab_federation: federation.Federation, namespace: str, name: str, outcome: outcomes.Outcome
    ) -> None:
        """Fetch the model with its card, its app and the files of the ServerApp, compare it with the hash in
        the status, and read all metrics from its card.
        """
        self._view.start("fetching the model")
        fetched = self._options.results / "fetched"
        await lab_federation.hanse(labs.HUB, "models", f"{namespace}/{name}", "--to", str(fetched))
        assert outcome.model is not None
        for file in sorted(fetched.iterdir()):
            shutil.move(file, self._options.results / file.name)
        fetched.rmdir()
        model = self._options.results / outcomes.MODEL_FILE
        digest = hashlib.sha256(model.read_bytes()).hexdigest()
        if digest != outcome.model["sha256"]:
            raise SimulationFailed(
                f"the model that came has SHA-256 {digest}, and status says {outcome.model['sha256']}"
            )
        outcomes.describe_model(outcome, self._options.results)

    def _progress(self, cluster: str, text: str) -> None:
        self._view.start(f"{cluster}: {text}" if cluster else text)


@contextlib.contextmanager
def _exclusive_lab() -> Iterator[None]:
    """Allow only one simulation at a time to use the lab. The lock ends with the process. Raises:
    SimulationError.
    """
    file = state.home() / f".{LAB}.run"
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with file.open("a") as handle:
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise SimulationError(
                "another simulation is running on clusters here; wait for it to finish"
            ) from error
        yield


@contextlib.contextmanager
def _as_simulation_errors() -> Iterator[None]:
    try:
        yield
    except labs.LabError as error:
        raise SimulationError(str(error)) from error
    except (
        labs.LabFailed,
        images.ImagesMissing,
        programs.ProgramsMissing,
        kube_errors.KubernetesError,
    ) as error:
        raise SimulationFailed(str(error)) from error


async def _run_uncancelled(work: Callable[..., Result], *arguments: object) -> Result:
    """Run blocking code in a thread. If cancelled, wait for it to end, because a lab that is starting cannot
    be deleted.
    """
    doing = asyncio.ensure_future(asyncio.to_thread(work, *arguments))
    try:
        return await asyncio.shield(doing)
    finally:
        await asyncio.wait({doing})
        doing.exception()  # after a cancellation nobody else takes it, and asyncio would print it


def _sources(apis: Mapping[str, client.Client], namespace: str, name: str) -> list[pod_logs.Source]:
    """Return where each process of the federation logs, with the same names as in a run with
    local processes.
    """
    component = "app.kubernetes.io/name=hanse,app.kubernetes.io/component"
    hub, system, at_edge = apis[labs.HUB], federation.HUB_NAMESPACE, federation.EDGE_NAMESPACE
    aggregators = f"{component}=aggregator,hanse.dev/training={name}"
    sources = [
        pod_logs.Source("coordinator", hub, system, f"{component}=coordinator"),
        pod_logs.Source("aggregator", hub, namespace, aggregators, ends=True),
    ]
    for edge, api in apis.items():
        if edge != labs.HUB:
            sources += [
                pod_logs.Source(edge, api, at_edge, f"{component}=agent", container="agent"),
                pod_logs.Source(f"{edge}.gate", api, at_edge, f"{component}=agent", container="gate"),
                pod_logs.Source(f"{edge}.client", api, at_edge, f"{component}=client", ends=True),
            ]
    return sources


async def _statuses(
    api: client.Client, namespace: str, name: str, status_writer: live_status.Writer
) -> AsyncGenerator[training_status.Status, None]:
    """Yield the training's status from the hub's API server after each change, and write it to the file."""
    async with object_watch.following(api, TRAINING, namespace, fields=f"metadata.name={name}") as changes:
        async for present in changes:
            for training in present.values():
                status_writer.apply({"type": "MODIFIED", "object": training})
                if (status := Training(training).status).phase:
                    yield status


async def stop(
    api: client.Client, namespace: str, name: str, status_writer: live_status.Writer
) -> monitor.Statuses:
    """Stop the training, so that it stores its last model. Yield its final status."""
    await api.patch(TRAINING, name, namespace, {"spec": {"stop": True}})
    async with contextlib.aclosing(_statuses(api, namespace, name, status_writer)) as statuses:
        async for status in statuses:
            if status.phase in monitor.FINAL_PHASES:
                yield status
                return


@contextlib.asynccontextmanager
async def _clusters_copied(api: client.Client, status_writer: live_status.Writer) -> AsyncIterator[None]:
    """Write what the hub knows of its clusters to the file, after each change."""

    async def copy() -> None:
        with contextlib.suppress(kube_errors.KubernetesError):  # the file is for people who watch
            async with object_watch.following(api, "EdgeCluster") as changes:
                async for present in changes:
                    for cluster in present.values():
                        status_writer.apply({"type": "MODIFIED", "object": cluster})

    copying = asyncio.create_task(copy())
    try:
        yield
    finally:
        copying.cancel()
        await asyncio.wait({copying})
