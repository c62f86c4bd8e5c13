"""Keeps the end of a training in its journal, and reports it again to a hub that has lost it.

A hub that is restored from a backup starts an aggregator for a training that has ended since. The journal's
arrays are gone by then, so the training could only begin again, and would spend the edges' budgets twice.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import random

import pydantic

from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator import coordinator_link, exits, final_report, hub_messages
from coordinator.aggregator.recording import rounds_file
from federation.api.statuses import reasons
from federation.models import round_history
from federation.telemetry import logs
from federation.trust import credentials
from federation.trust import identity as identities
from federation.wire import denials
from federation.wire import hanse_pb2 as pb
from federation.wire.messages import texts

log = logs.get_logger(__name__)

_CLOSED_PORT = 9
"""The hub requires an address for clients, although none is to connect."""


class _Record(pydantic.BaseModel, frozen=True, ser_json_bytes="base64", val_json_bytes="base64"):
    """report, finished: the last two messages that the hub has received."""

    spec_digest: str = ""
    report: bytes = b""
    finished: bytes = b""


def encode(spec_digest: str, progress: hub_messages.Progress, finished: final_report.Finished) -> str:
    """Return the end of a training as a fact of its journal."""
    return _Record(
        spec_digest=spec_digest,
        report=texts.fitted(hub_messages.progress_to_wire(progress)).SerializeToString(),
        finished=texts.fitted(hub_messages.finished_to_wire(finished)).SerializeToString(),
    ).model_dump_json()


def report_again(config: aggregator_config.AggregatorConfig, fact: str) -> int:
    """Send the hub the recorded end with its metrics and rounds. Return the process's exit code.

    fact: empty in journals of 0.13.0 and earlier.
    """
    progress, finished = _decode(fact, config.spec_digest)
    log.info("training had ended", reason=finished.reason, detail=finished.render())
    exits.write_result(config.termination_log, finished)
    try:
        asyncio.run(_send(config, progress, finished))
    except (OSError, denials.Denied) as error:  # the hub then reads the termination log
        log.warning("hub not reached", error=repr(error))
    return 0 if finished.succeeded else 1


def _decode(fact: str, spec_digest: str) -> tuple[hub_messages.Progress, final_report.Finished]:
    """Return the end. It is a failure unless the training has completed with the spec that it has now."""
    record = _Record.model_validate_json(fact) if fact else _Record()
    progress = hub_messages.progress_from_wire(pb.ProgressReport.FromString(record.report))
    finished = hub_messages.finished_from_wire(pb.TrainingFinished.FromString(record.finished))
    if finished.succeeded and record.spec_digest == spec_digest:
        return progress, finished
    how = "completed with another spec" if finished.succeeded else "been stopped" if fact else "ended"
    failure = final_report.build(
        reasons.TrainingReason.JOURNAL_GONE,
        f"The training had {how} before the hub was restored, so it cannot resume. Nothing was trained or "
        f"deleted. {_locate_model(finished)} To continue from it, set spec.model.from in another training.",
    )
    return progress, dataclasses.replace(
        failure,
        model_uri=finished.model_uri,
        model_sha256=finished.model_sha256,
        model_round=finished.model_round,
    )


def _locate_model(finished: final_report.Finished) -> str:
    if finished.model_uri:
        return f"Its model is {finished.model_uri}."
    return "`hanse models list --stored` shows its model."


async def _send(
    config: aggregator_config.AggregatorConfig,
    progress: hub_messages.Progress,
    finished: final_report.Finished,
) -> None:
    identity = identities.AggregatorIdentity(config.trust_domain, config.namespace, config.name)
    address = coordinator_link.advertised_address(config, _CLOSED_PORT)
    with contextlib.closing(rounds_file.RoundsFile(config.journal_path / round_history.FILE)) as history:
        link = coordinator_link.CoordinatorLink(
            config.hub_address,
            config.hub_server_name,
            credentials.CredentialDirectory(config.credential_directory),
            hello=coordinator_link.hello(address, identity.server_name),
            report=lambda _: progress,
            on_directive=lambda _: None,
            rng=random.Random(),  # noqa: S311  (spreads retries, not used for security)
            history=history,
        )
        link.finish(finished)
        async with asyncio.timeout(config.delivery_seconds):
            await link.run()
