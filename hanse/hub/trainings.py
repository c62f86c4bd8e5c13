"""Finds, follows, suspends, retries and deletes a hub's trainings. A training's name is NAMESPACE/NAME."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import difflib
from collections.abc import AsyncGenerator, Callable, Iterator, Sequence
from typing import Any

from coordinator.models import last_copy, training_status
from coordinator.models.training_view import KIND, Training
from coordinator.operator.kube import round_history
from federation.api.statuses import ending_words, reasons
from federation.api.statuses.reasons import TrainingPhase
from federation.kube import errors, object_watch
from hanse.apps import on_clusters
from hanse.common.api_server import kube_api
from hanse.common.display import failure_report, view
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.results import usage

_MOST_CHOICES = 10

_OF_THE_APP = frozenset({"AppNotLoadable", "ClientAppFailed", "ServerAppExited", "ServerAppFailed"})
"""After these failures the user changes the app, so `hanse apply` starts the training again."""


async def get(session: Session, training: str) -> Training:
    """Return a training as it is now. Raises: Refused."""
    namespace, name = kube_api.namespaced(training)
    resource = await kube_api.absent_is_none(session.api.get(KIND, name, namespace))
    if resource is None:
        raise Refused(await missing(session, namespace, name))
    return Training(resource)


async def listed(session: Session, namespace: str = "", *, everywhere: bool = False) -> list[Training]:
    """Return the trainings of a namespace (default: that of the context), or of all namespaces."""
    listing = await session.api.list(KIND, None if everywhere else namespace or session.own_namespace())
    return [Training(resource) for resource in listing.items]


async def missing(session: Session, namespace: str, name: str) -> str:
    """Return that a training does not exist, with the most similar ones that the user may list."""
    typed = f"{namespace}/{name}"
    for everywhere, place in ((True, "on this cluster"), (False, f"in namespace {namespace}")):
        try:
            others = await listed(session, namespace, everywhere=everywhere)
        except errors.Forbidden:
            continue
        names = [other.full_name for other in others]
        similar = sorted(difflib.get_close_matches(typed, names, _MOST_CHOICES, cutoff=0))
        choices = ", ".join(similar) or f"none {place}"
        return f"there is no training {typed}; there are {choices}"
    return f"there is no training {typed}"


# ---- following ----


async def follow(
    session: Session,
    training: str,
    timeout: float | None = None,
    *,
    beside: Callable[[view.View], contextlib.AbstractAsyncContextManager[object]] = contextlib.nullcontext,
    until: Callable[[Training], bool] = lambda training: False,
) -> Training:
    """Show a training's progress until it ends, and return it.

    beside: uses the display meanwhile. until: returns earlier, as soon as this holds.

    Raises: Refused; Failed if it is deleted, or still runs after `timeout` seconds.
    """
    last = Training({})
    try:
        with contextlib.closing(session.reporter.training(starts_edges=False)) as display:
            async with (
                beside(display),
                asyncio.timeout(timeout),
                contextlib.aclosing(changes(session, training)) as stream,
            ):
                reminder = asyncio.get_running_loop().call_later(
                    view.FIRST_REPORT_SECONDS, display.show_slow_edges
                )
                try:
                    async for last in stream:
                        display.status(last.status)
                        if last.has_ended or until(last):
                            return last
                finally:
                    reminder.cancel()
    except TimeoutError as error:
        why = f": {last.message}" if last.message else ""
        raise Failed(f"{training} is still {last.phase} after {timeout:g} s{why}") from error
    raise Failed(f"{training} was deleted")


async def changes(session: Session, training: str) -> AsyncGenerator[Training, None]:
    """Yield a training now and after each change, until it is deleted. Raises: Refused.

    A training that is about to train again with another spec has no status, so that it does not look ended.
    """
    namespace, name = kube_api.namespaced(training)
    was_present = False
    async with object_watch.following(session.api, KIND, namespace, fields=f"metadata.name={name}") as watch:
        async for present in watch:
            if name not in present:
                if was_present:
                    return
                raise Refused(await missing(session, namespace, name))
            was_present, current = True, Training(present[name])
            yield Training({**current.resource, "status": {}}) if current.trains_again else current


def _render_last_message(training: Training) -> str:
    reason, restart = training_status.explanation(training.status).reason, ending_words.RESTART_BY_APPLY
    if reason not in _OF_THE_APP or training.status.ending is None:
        return training.message
    return ending_words.render_on_hub(training.status.ending, reason, training.full_name, restart)


def ending(session: Session, training: Training) -> list[str]:
    """Return lines that say how a training ended, and what to do next."""
    from coordinator.models.runs import Record  # it imports numpy, which a list of trainings does not need

    name = training.full_name
    message = failure_report.headline_of(training.status) or _render_last_message(training)
    lines = ["", f"{name}: {Record(training).shown_state}" + (f": {message}" if message else "")]
    if causes := failure_report.causes_in(training.status):
        lines += [*failure_report.lines(causes), ""]
    if training.model:
        lines += [
            f"model   {training.model.uri}",
            f"sha256  {training.model.sha256}",
            f"next    {session.command('models', name)}",
        ]
    elif training.phase == TrainingPhase.FAILED:
        lines.append(f"next    {session.command('logs', name)}")
    return lines


# ---- suspending ----


async def set_suspended(session: Session, training: str, *, suspended: bool) -> None:
    """Suspend a training, or resume it. Raises: Refused if it has ended, or would lose its rounds."""
    current = await get(session, training)
    if current.has_ended:
        word = "suspended" if suspended else "resumed"
        if current.may_retry:
            command = session.command("trainings", "retry", training)
            raise Refused(f"{training} has failed and cannot be {word}; to continue it, run `{command}`")
        raise Refused(
            f"{training} has ended ({current.phase}) and cannot be {word}; to train again, delete it "
            f"with `{session.command('trainings', 'delete', training)}` and apply it again"
        )
    if suspended and current.current_round and current.is_confidential:
        raise Refused(
            f"{training} is confidential, so it would lose its rounds; to end it and keep its model, run "
            f"`{session.command('trainings', 'stop', training)}`, or to discard them, set spec.suspend with "
            "`kubectl edit`"
        )
    await session.api.patch(KIND, current.name, current.namespace, {"spec": {"suspend": suspended}})


# ---- retrying ----


async def retry(session: Session, training: str) -> Training:
    """Continue a failed training in its round, and return it. Raises: Refused if it cannot continue."""
    current = await get(session, training)
    if current.phase != TrainingPhase.FAILED:
        raise Refused(f"{training} is {current.phase}, and only a failed training can be retried")
    if not current.may_retry:
        raise Refused(
            f"{training} cannot continue, because {_why_final(current)}; delete it with "
            f"`{session.command('trainings', 'delete', training)}` and apply it again, with spec.model.from "
            "to start from a stored model"
        )
    blocked = current.status.condition(reasons.TrainingCondition.BLOCKED)
    if blocked.reason == reasons.TrainingReason.ROUNDS_NOT_STORED:
        raise Refused(f"{training} has failed with another spec; undo the change, and repeat the command")
    number = max(current.spec.retry or 0, (current.status.retry or 0) + 1)
    change = {"spec": {"retry": number}}
    return Training(await session.api.patch(KIND, current.name, current.namespace, change))


def _why_final(training: Training) -> str:
    if training.spec.stop:
        return "spec.stop is true"
    if training.is_confidential:
        return "a confidential training keeps no journal"
    return "the hub has not kept its state"


# ---- deleting ----


@dataclasses.dataclass(frozen=True)
class Deletion:
    """What `delete` removes: each training, and the ConfigMap that was packed for it alone, if any."""

    trainings: Sequence[tuple[Training, str | None]]

    def lines(self, session: Session) -> Iterator[str]:
        yield "this deletes:"
        for training, packed_app in self.trainings:
            ends = "" if training.has_ended else "; its pods stop, and it cannot be resumed"
            yield f"  training {training.full_name} ({training.phase}{ends})"
            if last_copy.must_keep_journal(training.spec, training.status):
                rounds = last_copy.list_unstored_rounds(training.spec, training.status)
                yield f"  its finished {last_copy.name_rounds(rounds)}, for which no model is stored"
                if last_copy.stores_model_at_stop(training.spec, training.status):
                    stop = session.command("trainings", "stop", training.full_name)
                    yield f"    to store that model, first run `{stop}`"
            if packed_app:
                yield f"  configmap {training.namespace}/{packed_app}, its packed app"
        yield "stored models are kept"


async def deletion(session: Session, names: Sequence[str]) -> Deletion:
    """Return what would be deleted with these trainings. Raises: Refused if one does not exist."""
    trainings = [await get(session, name) for name in names]
    return Deletion([(training, await _own_app(session, training)) for training in trainings])


async def delete(session: Session, plan: Deletion) -> None:
    """Delete what the plan lists. The uid protects another training that has got the same name meanwhile."""
    for training, packed_app in plan.trainings:
        await kube_api.existed(session.api.delete(KIND, training.name, training.namespace, uid=training.uid))
        if packed_app:
            await kube_api.existed(session.api.delete("ConfigMap", packed_app, training.namespace))


async def _own_app(session: Session, training: Training) -> str | None:
    """Return the ConfigMap that `hanse apply` made for this training alone."""
    name = on_clusters.config_map_name(training.name)
    if training.app_config_map != name:
        return None
    config_map = await kube_api.absent_is_none(session.api.get("ConfigMap", name, training.namespace))
    annotations = config_map["metadata"].get("annotations") if config_map else None
    return name if on_clusters.DIGEST_ANNOTATION in (annotations or ()) else None


async def read_usage(session: Session, training: Training) -> dict[str, Any]:
    """Return what each cluster got, and its times. See `usage.summarize`."""
    try:
        rounds = await round_history.read(session.api, training.namespace, training.name)
    except errors.Forbidden:
        session.note("the clusters' times are not shown, because you may not list the namespace's ConfigMaps")
        rounds = []
    return usage.summarize(training, map(usage.measure_round, rounds))
