"""Starts a training again whose manifest has changed in a way that the training on the hub cannot follow.

1. `needed` finds these trainings, and what the user would lose. The caller asks about that.
2. `end` stops the earlier training, so that it stores its model. It keeps its log, and deletes it.
3. The caller applies the manifest.
4. `hand_over_log` gives the log to the new training.

With `retrainPolicy: OnChange`, the hub itself begins the next run of an ended training, and nothing is
deleted here. No step needs more than the role hanse-data-scientist.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import secrets
from collections.abc import Iterable, Sequence

from coordinator.models import last_copy, model_uses
from coordinator.models.training_view import KIND, Training
from coordinator.operator.storage import previous_logs
from federation.api import sentences
from federation.api.statuses import reasons
from federation.kube import client, errors, stores
from hanse.common.api_server import kube_api, users
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.hub import aggregator_logs, trainings
from hanse.hub.submitting import applying

STOP_SECONDS = 180.0
"""How long a training may take to stop. The hub gives its aggregator a minute to store the model."""


@dataclasses.dataclass(frozen=True)
class Restart:
    """Describes the restart of one training.

    is_by_hub: the object stays, and the hub begins its next run.
    concerns: sentences to which the user must agree.
    """

    earlier: Training
    is_by_hub: bool
    concerns: tuple[str, ...]

    @property
    def loses_rounds(self) -> bool:
        """Whether it deletes the last copy of finished rounds. Only a person at a terminal can agree."""
        return loses_rounds_at_stop(self.earlier)


async def needed(session: Session, objects: Iterable[client.Object]) -> list[Restart]:
    """Return the restarts that applying these objects takes. It changes nothing."""
    restarts = [await _needed(session, manifest) for manifest in objects if manifest["kind"] == KIND]
    return [restart for restart in restarts if restart is not None]


async def _needed(session: Session, manifest: client.Object) -> Restart | None:
    try:
        earlier = Training(await session.api.get(*stores.key_of(manifest)))
    except (errors.NotFound, errors.Forbidden):
        return None
    try:
        changed = Training(await applying.apply_as_user(session, manifest, dry_run=True))
    except errors.Invalid:
        # Nothing is ended for a manifest that the hub would refuse anyway.
        unused_name = {"name": f"check-{secrets.token_hex(8)}"}
        await applying.apply_as_user(
            session, manifest | {"metadata": manifest["metadata"] | unused_name}, dry_run=True
        )
        is_by_hub = False
    else:
        if not earlier.has_ended:
            return None
        is_by_hub = _hub_trains_again(changed)
        if not is_by_hub and changed.stored_spec["app"] == earlier.stored_spec["app"]:
            return None
    if loses_rounds_at_stop(earlier):
        is_by_hub = False  # the hub would keep the failed run
    concerns = [*_about_rounds(session, earlier)]
    if not is_by_hub:
        concerns += await _about_others(session, earlier)
    return Restart(earlier, is_by_hub, tuple(concerns))


def _hub_trains_again(changed: Training) -> bool:
    from coordinator.operator.planning import runs  # a first apply does not wait for this import

    return runs.needs_new_run(changed.spec, changed.status)


def _stores_model_at_stop(training: Training) -> bool:
    return last_copy.stores_model_at_stop(training.spec, training.status)


def loses_rounds_at_stop(training: Training) -> bool:
    return last_copy.must_keep_journal(training.spec, training.status) and not _stores_model_at_stop(training)


def refuse_lost_rounds(session: Session, restarts: Iterable[Restart]) -> None:
    """Raise Refused if a restart would delete finished rounds. A script's consent does not cover that."""
    for restart in restarts:
        if restart.loses_rounds:
            raise Refused(f"nothing was applied: {_advise_on_rounds(session, restart.earlier)}")


def _advise_on_rounds(session: Session, training: Training) -> str:
    name = training.full_name
    if training.may_retry:
        step = f"continue it with `{session.command('trainings', 'retry', name)}`"
    elif training.spec.suspend:
        step = f"resume it with `{session.command('trainings', 'resume', name)}`"
    else:
        step = f"remove the cause that `{session.command('trainings', 'describe', name)}` names"
    return (
        f"{name} is {training.phase} in round {training.current_round}, and only its journal has its "
        f"finished rounds. To store their model, {step}, and repeat this command when it runs. To keep both "
        "trainings, change metadata.name. To discard the rounds, run "
        f"`{session.command('trainings', 'delete', name)}`"
    )


def _about_rounds(session: Session, earlier: Training) -> list[str]:
    name, number = earlier.full_name, earlier.current_round
    if earlier.has_ended:
        if not loses_rounds_at_stop(earlier):
            return []
        retry = session.command("trainings", "retry", name)
        return [
            f"{name} has failed in round {number}. Its finished rounds are in no stored model, and are "
            f"deleted with its journal. `{retry}` would continue it with its earlier app."
        ]
    state = f"{name} is {earlier.phase}" + (f" in round {number}" if number else "")
    if number and _stores_model_at_stop(earlier):
        return [f"{state}. It is stopped, and stores the model of its last finished round, if it has one."]
    if loses_rounds_at_stop(earlier):
        return [f"{state}, and cannot store a model now. Its finished rounds are deleted with its journal."]
    return [f"{state}. It is stopped."]


async def _about_others(session: Session, earlier: Training) -> list[str]:
    """Return who else relies on this training."""
    concerns, name = [], earlier.full_name
    if (creator := applying.creator_of(earlier.resource)) and creator != await users.own_name(session.api):
        concerns.append(f"{creator} created {name}.")
    followers = [
        f"training {training.name}"
        for training in await trainings.listed(session, earlier.namespace)
        if model_uses.first_training(training.resource) == earlier.name and not training.current_round
    ]
    with contextlib.suppress(errors.Forbidden, errors.NotFound):
        followers += [
            f"ModelService {service['metadata']['name']}"
            for service in (await session.api.list("ModelService", earlier.namespace)).items
            if service["spec"].get("model", {}).get("training") == earlier.name
        ]
    if followers:
        concerns.append(
            f"{name} is referenced by {sentences.listed(followers)}, which may get the new model."
        )
    return concerns


async def end(session: Session, restart: Restart) -> str:
    """Make room for the changed training, and return the log of the earlier one.

    Raises: Failed if the training does not stop, or has not stored the model that the user expects.
    """
    earlier = restart.earlier
    if not earlier.has_ended:
        # A question and downloads lie between `needed` and now, and a stop cannot be undone.
        current = await trainings.get(session, earlier.full_name)
        if loses_rounds_at_stop(current) and not restart.loses_rounds:
            raise Failed(_advise_on_rounds(session, current))
        earlier = await _stop(session, earlier)
    place = earlier.namespace, earlier.name
    lines = await aggregator_logs.existing_lines(session, earlier)
    # A try that never had an aggregator does not replace the log before it.
    log = "".join(f"{line}\n" for line in lines) or await previous_logs.read(session.api, *place)
    if log:  # it has no owner yet, so it outlives the deletion, and an interrupted command
        await previous_logs.write(session.api, *place, log, earlier.uid if restart.is_by_hub else "")
    if not restart.is_by_hub:
        await _delete(session, earlier)
    remains = (
        [f"its model of round {earlier.model.round} stays in {earlier.model.uri}"] if earlier.model else []
    )
    if log:
        remains.append(f"`{session.command('logs', earlier.full_name, '--previous')}` shows its log")
    session.note(
        "; ".join([f"{earlier.full_name} starts over. The previous attempt is {earlier.phase}", *remains])
    )
    return log


async def _stop(session: Session, running: Training) -> Training:
    name = running.full_name
    session.reporter.progress(f"stopping {name}")
    change = {"metadata": {"uid": running.uid}, "spec": {"stop": True}}
    await session.api.patch(KIND, running.name, running.namespace, change)
    stopped = await _await_end(session, running)
    is_completed = stopped.phase == reasons.TrainingPhase.COMPLETED
    if (
        not loses_rounds_at_stop(running)
        and not is_completed
        and last_copy.lacks_stored_model(stopped.spec, stopped.status)
    ):
        raise Failed(
            f"{name} has ended without a stored model of its last rounds, so it is not replaced: "
            f"{stopped.message} To start over without its rounds, repeat the command"
        )
    return stopped


async def _await_end(session: Session, running: Training) -> Training:
    name = running.full_name
    try:
        async with (
            asyncio.timeout(STOP_SECONDS),
            contextlib.aclosing(trainings.changes(session, name)) as now,
        ):
            async for training in now:
                if training.has_ended:
                    return training
    except TimeoutError as error:
        raise Failed(
            f"{name} has not stopped within {STOP_SECONDS:g} s, so it is not replaced; see why with "
            f"`{session.command('trainings', 'describe', name)}`, and repeat the command"
        ) from error
    raise Failed(f"{name} was deleted meanwhile; repeat the command")


async def _delete(session: Session, earlier: Training) -> None:
    key = stores.Key(KIND, earlier.name, earlier.namespace)
    try:
        # The version protects a training that somebody has retried or replaced since the user was asked.
        version = stores.version_of(earlier.resource) if earlier.may_retry else ""
        await kube_api.existed(session.api.delete(*key, uid=earlier.uid, resource_version=version or ""))
    except errors.Conflict as error:
        raise Failed(f"{earlier.full_name} has changed meanwhile; repeat the command") from error
    if (left := await stores.find(session.api, *key)) is not None and left["metadata"].get("finalizers"):
        raise Failed(
            f"the finalizers of {earlier.full_name} delay its deletion; repeat the command when it is gone"
        )


async def hand_over_log(session: Session, restart: Restart, log: str) -> None:
    """Let the log of the earlier training be deleted with the new one."""
    if log and not restart.is_by_hub:
        new = await trainings.get(session, restart.earlier.full_name)
        await previous_logs.write(session.api, new.namespace, new.name, log, new.uid)


def concerns_of(restarts: Sequence[Restart]) -> list[str]:
    return [concern for restart in restarts for concern in restart.concerns]
