"""What must hold of a world, whatever has happened to it. Each law raises AssertionError."""

import pathlib

from federation.api import training as training_api
from federation.models import training_status
from federation.models.training_view import Training
from tests.sequences import aggregators, edges, hub, pods
from tests.sequences.world import World

MINUTE = 60

EXCUSES = {
    "ActiveDeadlineExceeded": {"activeDeadlineSeconds"},
    "PreRunningDeadlineExceeded": {"preRunningDeadlineSeconds"},
    "ClientAppFailed": {"client fails"},
    "DeadlineExceeded": {"client hangs", "client out of memory", "pod not admitted"},
    "QuorumLost": {"client fails", "client hangs", "client out of memory", "pod not admitted"},
    "QuorumNotReached": {"client out of memory", "pod not admitted"},
    "ServerAppFailed": {"server fails"},
    "ServerAppExited": {"server out of memory"},
}
"""By the reason of a failed training, the faults that may have caused it. An edit, a restart, an import or an
edge that goes is none of them.
"""


def _spec(training: Training) -> training_api.FederatedTrainingSpec:
    return training_api.read_spec(training.spec)[0]


def _story(training: Training) -> str:
    why = training_status.explanation(training.status)
    clusters = "".join(
        f"\n  {entry.name} {entry.state} {entry.reason}: {entry.message}" for entry in training.clusters
    )
    return f"{training.full_name} is {training.phase}, {why.reason}: {why.message}{clusters}"


def _assert_stored(world: World, team: str, uri: str, user: str) -> None:
    path = world.hub.volumes[team].directory / uri.removeprefix(f"pvc://{hub.CLAIM}/")
    is_there = pathlib.Path(path, "model.safetensors").is_file()
    assert is_there or str(path) in world.lost_models, f"{user} names {uri}, which is gone"


async def completed_had_its_quorum(world: World) -> None:
    """Law 1. `Completed` means that each round had its quorum."""
    for training in await world.trainings():
        journal = world.hub.volumes[training.namespace].journals.get(training.resource["metadata"]["uid"])
        if training.phase == "Completed" and journal is not None:
            counts = [(entry.counted, max(entry.needed, 1)) for entry in journal.rounds]
            assert len(counts) == aggregators.ROUNDS, _story(training)
            assert all(counted >= needed for counted, needed in counts), f"{counts}: {_story(training)}"


async def named_models_are_stored(world: World) -> None:
    """Laws 1 and 2. A model that a training or a service names can be fetched."""
    for training in await world.trainings():
        if training.model:
            _assert_stored(world, training.namespace, training.model.uri, training.full_name)
    for service in (await world.hub.api.list("ModelService")).items:
        if model := (service.get("status") or {}).get("model"):
            _assert_stored(world, service["metadata"]["namespace"], model["uri"], "a service")


async def only_faults_end_a_training(world: World) -> None:
    """Laws 3 and 4. Restart, import and edits end no training, and a failure names its true cause."""
    assert not world.deleted_states, f"the saved state at {world.deleted_states[0]} is deleted"
    for training in await world.trainings():
        if training.phase != "Failed":
            continue
        failure, faults = training_status.explanation(training.status), world.faults_of(training)
        # Flower's own minimum is part of the app. A new training with that app would fail too.
        app_needs_more = (
            _spec(training).app.run_config["min-nodes"] > 1 and "app has requested" in failure.message
        )
        assert app_needs_more or faults & EXCUSES.get(failure.reason, set()), _story(training)


def _can_take_part(world: World, training: Training, edge: edges.Edge) -> bool:
    spec = _spec(training)
    is_selected = spec.clusters.selector.matches({"hanse.dev/cluster": edge.name})
    is_allowed = not edge.asks_owner or training.full_name in edge.approved
    return edge.is_reachable and is_selected and is_allowed


def _able_count(world: World, training: Training) -> int:
    return sum(_can_take_part(world, training, edge) for edge in world.edges.values())


def _hub_obstacles(world: World, training: Training) -> set[str]:
    """Return the reasons that are true of a training's aggregator now."""
    obstacles = set()
    if world.hub.aggregator_of(training.namespace, training.name) is None:
        if pods.exceeds_quota(_spec(training).server.resources.requests):
            obstacles.add("NotAdmitted")
        if world.hub.lacks_image:
            obstacles.add("ImageNotPulled")
    elif world.hub.volumes[training.namespace].is_full:
        obstacles.add("StorageFull")
    return obstacles


async def standstill_is_shown(world: World) -> None:
    """Law 5. Whatever cannot go on shows that in its phase within a minute."""
    if world.quiet_seconds < MINUTE:
        return
    for training in await world.trainings():
        if training.phase not in ("Preparing", "Running") or _spec(training).stop:
            continue
        obstacles = _hub_obstacles(world, training)
        assert not obstacles, f"{obstacles}, but {_story(training)}"
        aggregator = world.hub.aggregator_of(training.namespace, training.name)
        assert aggregator is not None, f"no aggregator runs, but {_story(training)}"
        rounds = aggregator.journal.rounds
        # A round that has begun needs only the clusters that it has asked.
        is_in_round = bool(rounds) and rounds[-1].counted is None
        assert is_in_round or _able_count(world, training) >= _spec(training).clusters.minimum, _story(
            training
        )


async def sentences_are_true(world: World) -> None:
    """Law 4. The reasons of a training and of its clusters name what is the case."""
    if world.quiet_seconds < MINUTE:
        return
    for training in await world.trainings():
        why = training_status.explanation(training.status)
        if not training.has_ended:
            messages = " ".join(condition.message for condition in training.status.conditions)
            assert "missing: none" not in messages and "waiting for none" not in messages, messages
            assert "correct the data set" not in messages, messages
        if why.reason in ("ImageNotPulled", "StorageFull"):
            assert why.reason in _hub_obstacles(world, training), _story(training)
        for entry in training.clusters:
            edge = world.edges[entry.name]
            if training.has_ended:
                assert entry.reason != "ApprovalNeeded", _story(training)
            elif entry.reason in ("LinkLost", "NotConnected") and training.phase != "Suspended":
                is_restarting = edge.fault == "out of memory" and _has_just_ended(edge, training)
                assert not edge.is_reachable or is_restarting, _story(training)
            elif f"waiting for {entry.name}" in why.message and "waits to start" in why.message:
                assert entry.state != "Ready", _story(training)


def _has_just_ended(edge: edges.Edge, training: Training) -> bool:
    """The aggregator sees the link break a second before the agent sees the pod's end."""
    return edge.world.loop.time() - edge.last_kill_at <= 2


async def nothing_is_left_beside_the_data(world: World) -> None:
    """Law 6. When a training is gone or over, none of its pods runs."""
    if world.quiet_seconds < MINUTE:
        return
    recent = world.now() - MINUTE
    wanted = {
        training.resource["metadata"]["uid"]
        for training in await world.trainings()
        if not training.has_ended or training.status.completed_at.timestamp() > recent
    }
    for edge in world.edges.values():
        assert edge.is_cut_off or edge.clients.keys() <= wanted, f"{edge.name} runs a client of no training"
    for job in world.hub.jobs.values():
        assert job.process is None or job.process.settings.uid in wanted, f"{job.workload.name} still runs"


ALL = (
    completed_had_its_quorum,
    named_models_are_stored,
    only_faults_end_a_training,
    standstill_is_shown,
    sentences_are_true,
    nothing_is_left_beside_the_data,
)


async def check(world: World) -> None:
    for law in ALL:
        await law(world)


async def advice_works(world: World) -> None:
    """Law 4. A user who takes each advised step, and no other, sees every training end."""
    world.server_fault = ""  # only the app's log can show that it hangs
    for _ in range(20):
        unfinished = [training for training in await world.trainings() if not training.has_ended]
        if not unfinished:
            return
        for training in unfinished:
            await _take_advice(world, training)
        world.quiet_seconds = 0
        await world.wait(2 * MINUTE)
        await check(world)
    raise AssertionError(f"the advice does not help: {_story(unfinished[0])}")


async def _take_advice(world: World, training: Training) -> None:
    why, place = training_status.explanation(training.status), (training.namespace, training.name)
    if training.phase == "Suspended":
        await world.edit(place, {"suspend": False})
    if training.phase != "Waiting":
        return
    if why.reason == "ImageNotPulled":
        world.hub.lacks_image = False
    elif why.reason == "StorageFull":
        world.hub.volumes[training.namespace].is_full = False
    elif why.reason == "NotAdmitted" and "aggregator" in why.message:
        await world.edit(place, {"server": {"resources": {"requests": {"memory": "1Gi"}}}})
    elif "widen spec.clusters.selector" in why.message:
        await world.edit(place, {"clusters": {"selector": None}})
    elif not await _help_clusters(world, training):
        if "lower spec.round.minimumFraction" in why.message:
            await world.edit(place, {"round": {"minimumFraction": "0"}, "clusters": {"minimum": 1}})
        elif "lower spec.clusters.minimum" in why.message:
            await world.edit(place, {"clusters": {"minimum": max(_able_count(world, training), 1)}})


async def _help_clusters(world: World, training: Training) -> bool:
    """Take the steps in the entries of the clusters. Return whether there was one."""
    place, steps = (training.namespace, training.name), 0
    for entry in training.clusters:
        edge, steps = world.edges[entry.name], steps + 1
        if entry.reason == "ApprovalNeeded":
            edge.approve(training.full_name)
        elif entry.reason in ("LinkLost", "NotConnected", "Expelled", "ClusterLeft"):
            edge.is_cut_off = False
            await world.join(entry.name)
        elif entry.reason == "NotSelected":
            await world.edit(place, {"clusters": {"selector": None}})
        elif entry.reason == "AboveMaximum":
            await world.edit(place, {"clusters": {"maximum": None}})
        elif entry.reason == "NotAdmitted":
            edge.refuses_pods = False
        elif entry.reason == "OutOfMemory" and edge.lacks_memory(_spec(training).client.resources.limits):
            await world.edit(place, {"client": {"resources": {"limits": {"memory": edges.ENOUGH_MEMORY}}}})
        else:
            steps -= 1
    return steps > 0
