"""Opens a training's journal, and reads what earlier aggregators have recorded in it."""

from __future__ import annotations

import dataclasses
import functools

from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator import exits, final_report, progress_collector, state_losses
from coordinator.aggregator.journal import database, errors, lock, schema
from coordinator.aggregator.resume import call_history, noise_secret, recorded_seeds
from coordinator.aggregator.serverapp import total_rounds
from coordinator.aggregator.sizing import monitor
from federation.api import training
from federation.system import releases
from federation.system.version import VERSION
from federation.telemetry import logs

log = logs.get_logger(__name__)


@dataclasses.dataclass(frozen=True)
class Past:
    """The open journal, and the parts that keep their state in it."""

    journal: database.Journal
    history: call_history.History
    noise: noise_secret.NoiseSecret
    seeds: recorded_seeds.RecordedSeeds
    sizes: monitor.SizeMonitor
    total: total_rounds.Total | None
    """The number of rounds in spec.strategy; None without that field."""
    plain_ids: int
    """See `MaskedGrid.fix_members`."""
    fatal_losses: frozenset[state_losses.Kind]


def recover(
    config: aggregator_config.AggregatorConfig,
    spec: training.FederatedTrainingSpec,
    progress: progress_collector.Collector,
) -> Past:
    """Open the journal, or raise JournalUnusableError, LockHeldError or OSError."""
    journal = _open_journal(config)
    stops_by_default = journal.ensure_fact(schema.STOPS_AT_LOSS, lambda: "" if journal.recovered else "yes")
    journal.ensure_fact(schema.FIRST_VERSION, lambda: releases.UNREPORTED if journal.recovered else VERSION)
    journal.reopen(config.retry)
    history = call_history.History(
        journal,
        restarts_round=spec.server.on_divergence is training.OnDivergence.RESTART_ROUND,
        on_divergence=progress.set_divergence,
        on_damage=functools.partial(exits.end_at_once, config.termination_log, final_report.DAMAGED),
        restart=functools.partial(exits.end_at_once, config.termination_log, final_report.FALLS_BACK),
    )
    is_promised = spec.privacy.differential_privacy is not None
    return Past(
        journal=journal,
        history=history,
        total=None if spec.strategy is None else total_rounds.Total(spec.strategy.rounds, journal, progress),
        noise=noise_secret.NoiseSecret(journal, history, is_promised=is_promised),
        seeds=recorded_seeds.RecordedSeeds(journal, history.notes, lambda: history.has_begun_rounds),
        plain_ids=_read_plain_ids(journal, history) if spec.masks_updates else 0,
        fatal_losses=state_losses.list_fatal_kinds(spec, stops_by_default=bool(stops_by_default)),
        sizes=monitor.SizeMonitor(spec, journal, progress, config.scratch_bytes),
    )


def _read_plain_ids(journal: database.Journal, history: call_history.History) -> int:
    fact = journal.ensure_fact(schema.PLAIN_IDS, lambda: str(history.recorded_ids))
    return int(fact) if fact.isdecimal() else 0


def _open_journal(config: aggregator_config.AggregatorConfig) -> database.Journal:
    """Open the training's journal. A journal of another training, or one that is useless, is replaced."""
    directory = config.journal_path
    facts = {"training": config.title, "uid": config.uid, "app": config.app_digest}
    try:
        journal = database.Journal(directory, facts)
    except errors.JournalObsoleteError as error:
        if config.must_resume:
            raise errors.JournalGoneError(str(error)) from error
        log.warning("journal not used, the training restarts at round 1", detail=str(error))
        lock.empty(directory)
        return database.Journal(directory, facts)
    if config.must_resume and not journal.recovered:
        journal.close()
        raise errors.JournalGoneError("the journal is empty")
    return journal
