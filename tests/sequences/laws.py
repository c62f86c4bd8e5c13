"""What must hold of a world, whatever has happened to it. Each law raises AssertionError."""

import hashlib
import itertools
import re

from coordinator.models import training_status
from coordinator.models.training_view import Training
from coordinator.operator.planning import snapshot
from federation.api import training as training_api
from tests.sequences import aggregators, edges, models, pods
from tests.sequences.world import FIRST, TUNED, World

MINUTE = 60
OVERTAKERS = 6
"""How many younger trainings may start while one waits for slots: one of each team at each edge."""

QUICK_STARTS = 7
"""A backoff that doubles from one second allows this many starts before its delay exceeds a minute."""

EXCUSES = {
    "ActiveDeadlineExceeded": {"activeDeadlineSeconds"},
    "PreRunningDeadlineExceeded": {"preRunningDeadlineSeconds"},
    "FirstModelUnusable": {"first model lost"},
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


DECISIONS = ("ImageNotAllowed", "FirstModelMissing", "FirstModelUnusable")
"""Reasons for which a spec must change."""


def _spec(training: Training) -> training_api.FederatedTrainingSpec:
    return training_api.read_spec(training.stored_spec)[0]


def _story(training: Training) -> str:
    why = training_status.explanation(training.status)
    clusters = "".join(
        f"\n  {entry.name} {entry.state} {entry.reason}: {entry.message}" for entry in training.clusters
    )
    return f"{training.full_name} is {training.phase}, {why.reason}: {why.message}{clusters}"


def _read_model(world: World, team: str, uri: str, user: str, sha256: str = "") -> models.Model | None:
    """Return a model that something names; None if an accident has taken it."""
    file = world.file_of(team, uri)
    if file in world.memory.lost_models:
        return None
    assert file.is_file(), f"{user} names {uri}, which is gone"
    if sha256 not in ("", hashlib.sha256(file.read_bytes()).hexdigest()):
        assert file in world.memory.freed_places, f"{uri} is not the model of {user}"
        return None
    return models.read(file.read_bytes())


async def _completed_models(world: World) -> list[tuple[Training, models.Model]]:
    named = [
        (
            training,
            _read_model(world, training.namespace, training.model.uri, training.name, training.model.sha256),
        )
        for training in await world.trainings()
        if training.model
    ]
    return [(training, model) for training, model in named if model and training.phase == "Completed"]


async def completed_had_its_quorum(world: World) -> None:
    """Law 1. A `Completed` training's model has as many updates in each round as the spec asked for."""
    for training, model in await _completed_models(world):
        assert len(model.updates) == aggregators.ROUNDS, _story(training)
        for updates, played in zip(model.updates, world.journals[model.journal].rounds, strict=True):
            place = training.namespace, training.name
            needed = world.memory.needed(place, len(played.asked), played.opened_at, played.closed_at)
            assert len(updates) >= needed, f"{model.updates} lacks {needed} in a round: {_story(training)}"


async def completed_equals_an_undisturbed_run(world: World) -> None:
    """Law 1. As in an undisturbed run with the same members, each update has one call for each round of its
    edge. Only a user's decision or a long time may have cost a client's state.
    """
    for training, model in await _completed_models(world):
        may_forget = world.faults_of(training) & {"deselected", "days passed", "older export"}
        for number, updates in enumerate(model.updates, 1):
            for edge, update in updates.items():
                own_rounds = [
                    earlier for earlier in range(1, number + 1) if edge in model.updates[earlier - 1]
                ]
                calls = {models.calls_in(update, earlier) for earlier in own_rounds}
                assert calls == {1} or (may_forget and calls == {0, 1}), (
                    f"{model.updates}: {_story(training)}"
                )


async def completed_had_every_member(world: World) -> None:
    """Law 1. Without dropouts, a training completes only with the undisturbed model: each round has sampled
    from all members and has every reply, and without a minimum the first one has waited for every edge.
    """
    for training, model in await _completed_models(world):
        is_excused = world.faults_of(training) & {"deselected", "older export"}
        if is_excused or training.uid in world.memory.with_dropouts:
            continue
        rounds = world.journals[model.journal].rounds
        assert world.memory.awaited[training.uid] <= rounds[0].listed, _story(training)
        for earlier, later in itertools.pairwise(rounds):
            assert earlier.listed <= later.listed, _story(training)
        assert [len(updates) for updates in model.updates] == [len(played.asked) for played in rounds]


async def stored_models_never_change(world: World) -> None:
    """Law 2. A URL has one content for ever, and the model that was stored last under a name is there."""
    newest = {file.parents[1]: file for file in world.memory.models}
    for file, content in world.memory.models.items():
        if file.is_file():
            assert models.read(file.read_bytes()).content() == content, f"{file} has changed"
        else:
            assert newest[file.parents[1]] != file, f"{file} is deleted, and it was the newest"


async def services_keep_their_best_model(world: World) -> None:
    """Law 2. A service's model can be fetched, and with a rollout it is never worse than its last one."""
    for service in (await world.hub.api.list("ModelService")).items:
        place, served = (
            (service["metadata"]["namespace"], service["metadata"]["name"]),
            service.get("status", {}),
        )
        if "model" in served and (model := _read_model(world, place[0], served["model"]["uri"], "a service")):
            assert model.accuracy >= world.memory.served_accuracy.get(place, 0), served
            world.memory.served_accuracy[place] = model.accuracy


async def needed_trainings_stay(world: World) -> None:
    """Law 2. No clean-up removes a training from which another has yet to start."""
    tuned = await world.find(TUNED)
    if tuned is not None and not tuned.has_ended and not tuned.current_round:
        assert await world.find(FIRST) is not None or FIRST in world.memory.removed, _story(tuned)


async def only_faults_end_a_training(world: World) -> None:
    """Laws 3 and 4. Restart, import and edits end no training, and a failure names its true cause."""
    assert not world.memory.violations, world.memory.violations[0]
    for training in await world.trainings():
        if training.phase != "Failed":
            continue
        failure, faults = training_status.explanation(training.status), world.faults_of(training)
        # Flower's own minimum is part of the app. A new training with that app would fail too.
        app_needs_more = (
            _spec(training).app.run_config["min-nodes"] > 1 and "app has requested" in failure.message
        )
        assert not (app_needs_more and _lacked_only_a_slot(world, training)), _story(training)
        assert app_needs_more or faults & EXCUSES.get(failure.reason, set()), _story(training)


def _lacked_only_a_slot(world: World, training: Training) -> bool:
    message = training_status.explanation(training.status).message
    is_disturbed = world.faults_of(training) & {"edge away", "pod not admitted", "client out of memory"}
    return "TooManyTrainings" in message and not is_disturbed


def _can_take_part(world: World, training: Training, edge: edges.Edge) -> bool:
    spec = _spec(training)
    is_selected = spec.clusters.selector.matches({"hanse.dev/cluster": edge.name})
    is_allowed = not edge.asks_owner or training.full_name in edge.approved
    return edge.is_reachable and edge.has_dataset and is_selected and is_allowed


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


def _has_one_just_ended(world: World, trainings: list[Training]) -> bool:
    """The end of one training can let another begin, with its slot or its model."""
    ends = [training.status.completed_at.timestamp() for training in trainings if training.has_ended]
    return any(world.now() - end < MINUTE for end in ends)


async def standstill_is_shown(world: World) -> None:
    """Law 5. Whatever cannot go on shows that in its phase within a minute."""
    if world.quiet_seconds < MINUTE or _has_one_just_ended(world, await world.trainings()):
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
        assert is_in_round or _able_count(world, training) >= _spec(training).clusters.required, _story(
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
            assert "correct the dataset" not in messages, messages
        if why.reason in ("ImageNotPulled", "StorageFull"):
            assert why.reason in _hub_obstacles(world, training), _story(training)
        for entry in training.clusters:
            edge = world.edges[entry.name]
            if training.has_ended:
                assert entry.reason != "ApprovalNeeded", _story(training)
            elif entry.reason in ("LinkLost", "NotConnected") and training.phase != "Suspended":
                is_restarting = edge.fault == "out of memory" and _has_just_ended(edge, training)
                assert not edge.is_reachable or is_restarting, _story(training)
            elif f"waiting for {entry.name}" in why.message and "has not started yet" in why.message:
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


def _waits_only_for_slots(world: World, training: Training) -> bool:
    reasons = {entry.reason for entry in training.clusters} - {"NotSelected"}
    is_queued = training.phase == "Waiting" and reasons == {"TooManyTrainings"}
    has_enough = _able_count(world, training) >= _spec(training).clusters.required
    return is_queued and has_enough and not _hub_obstacles(world, training)


async def queues_move(world: World) -> None:
    """Law 7. A training that may run starts after a bounded number of others, and these can work."""
    trainings = await world.trainings()
    queued = [training for training in trainings if _waits_only_for_slots(world, training)]
    since = world.memory.queued_since = {
        training.uid: world.memory.queued_since.get(training.uid, world.now()) for training in queued
    }
    for training in queued:
        overtakers = [
            other.full_name
            for other in trainings
            if other.status.started_at and world.memory.began_after[other.uid] >= since[training.uid]
        ]
        assert len(overtakers) <= OVERTAKERS, f"{overtakers} have overtaken: {_story(training)}"
    if queued and world.quiet_seconds >= MINUTE and not _has_one_just_ended(world, trainings):
        at_work = [
            training
            for training in trainings
            if not training.has_ended
            and any(entry.state in snapshot.TAKING_PART for entry in training.clusters)
        ]
        assert at_work, f"no training has a slot, but {_story(queued[0])}"


async def blocked_trainings_keep_nobody_waiting(world: World) -> None:
    """Law 7. A training that shows an obstacle on the hub holds no slot that another one waits for."""
    if world.quiet_seconds < MINUTE:
        return
    trainings = await world.trainings()
    needed_edges = {
        entry.name
        for training in trainings
        if _waits_only_for_slots(world, training)
        for entry in training.clusters
        if "It runs" in (entry.message or "")
    }
    for training in trainings:
        blocked = training.status.condition("Blocked")
        is_lasting = blocked.status == "True" and world.now() - blocked.last_transition_time.timestamp() > 40
        if is_lasting and blocked.reason in _hub_obstacles(world, training):
            working = {"Preparing", "Ready", "Training", "Reported"}
            held = {entry.name for entry in training.clusters if entry.state in working}
            assert held.isdisjoint(needed_edges), _story(training)


async def pod_starts_are_bounded(world: World) -> None:
    """Law 8. While nobody acts, a backoff limits how often any pod starts."""
    minutes = (world.loop.time() - world.operated_at) / MINUTE
    for workload, count in world.pod_starts.items():
        assert count <= QUICK_STARTS + minutes, (
            f"{workload} has started {count} times in {minutes:.1f} minutes"
        )


ALL = (
    completed_had_its_quorum,
    completed_equals_an_undisturbed_run,
    completed_had_every_member,
    stored_models_never_change,
    services_keep_their_best_model,
    needed_trainings_stay,
    only_faults_end_a_training,
    standstill_is_shown,
    sentences_are_true,
    nothing_is_left_beside_the_data,
    queues_move,
    blocked_trainings_keep_nobody_waiting,
    pod_starts_are_bounded,
)


async def check(world: World) -> None:
    for law in ALL:
        await law(world)


async def trainings_recover(world: World) -> None:
    """Law 8. Once the faults stop, each training ends unless it needs a person's decision."""
    world.stop_faults()
    for _ in range(10):
        unfinished = [
            training
            for training in await world.trainings()
            if not training.has_ended and not _needs_a_decision(world, training)
        ]
        if not unfinished:
            return
        await world.wait(2 * MINUTE)
        await check(world)
    raise AssertionError(f"the faults have stopped, but {_story(unfinished[0])}")


def _needs_a_decision(world: World, training: Training) -> bool:
    """Judge by the world and the spec, because a training that is stuck may show any reason."""
    spec = _spec(training)
    needed = max(spec.clusters.required, spec.app.run_config["min-nodes"])
    able = min(_able_count(world, training), spec.clusters.maximum or len(world.edges))
    # A round may still count on an edge that its owner or the team has taken away.
    has_lost_edge = any(not _can_take_part(world, training, edge) for edge in world.edges.values())
    return (
        spec.suspend
        or able < needed
        or (has_lost_edge and (bool(training.current_round) or spec.awaits_all_clusters))
        or pods.exceeds_quota(spec.server.resources.requests)
        or training_status.explanation(training.status).reason in DECISIONS
    )


async def advice_works(world: World) -> None:
    """Law 4. A user who takes each advised step, and no other, sees every training end. A retry after
    the faults are gone does not fail for them again.
    """
    world.server_fault = ""  # only the app's log can show that it hangs
    await _follow_advice(world)
    retriable = [training for training in await world.trainings() if training.may_retry]
    if retriable:
        for edge in world.edges.values():
            edge.fault, edge.refuses_pods, edge.has_full_gate = "", False, False
        await world.wait(MINUTE)
    for training in retriable:
        if (
            current := await world.find((training.namespace, training.name))
        ) is not None and current.may_retry:
            await world.retry((training.namespace, training.name))
            await world.wait(MINUTE)
    await check(world)
    await _follow_advice(world)


async def _follow_advice(world: World) -> None:
    for _ in range(20):
        unfinished = [training for training in await world.trainings() if not training.has_ended]
        if not unfinished:
            return
        for training in unfinished:
            await _take_advice(world, training)
        world.note_operation()
        await world.wait(2 * MINUTE)
        await check(world)
    raise AssertionError(f"the advice does not help: {_story(unfinished[0])}")


async def _take_advice(world: World, training: Training) -> None:
    why, place = training_status.explanation(training.status), (training.namespace, training.name)
    if training.phase == "Suspended":
        await world.edit(place, {"suspend": False})
    if why.reason == "ImageNotAllowed":
        await world.edit(place, {"server": {"image": None}})
    elif why.reason in ("FirstModelMissing", "FirstModelUnusable") and "It waits" not in why.message:
        await world.delete(place)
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
        if "spec.round.minimumFraction" in why.message:
            await world.edit(place, {"round": {"minimumFraction": "0"}, "clusters": {"minimum": 1}})
        elif advised := re.search(r"set spec.clusters.minimum to (\d+)", why.message):
            await world.edit(place, {"clusters": {"minimum": int(advised[1])}})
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
        elif entry.reason in ("DatasetUnavailable", "DatasetNotOffered"):
            await edge.declare_dataset(True)
        elif entry.reason == "NotSelected":
            await world.edit(place, {"clusters": {"selector": None}})
        elif entry.reason == "AboveMaximum":
            await world.edit(place, {"clusters": {"maximum": None}})
        elif entry.reason == "NotAdmitted":
            edge.refuses_pods = False
        elif entry.reason == "StorageFull":
            edge.has_full_gate = False
        elif entry.reason == "OutOfMemory" and edge.lacks_memory(_spec(training).client.resources.limits):
            await world.edit(place, {"client": {"resources": {"limits": {"memory": edges.ENOUGH_MEMORY}}}})
        else:
            steps -= 1
    return steps > 0
