"""The one ranking of runs, for a sweep's summary and picture, the list of runs, the web UI and Python.

1. Runs are ranked only within one partition of the data.
2. A run is left out, with the reason, if it has no result or its key differs from that of the others.
3. Runs that differ only in their seeds form a group. Groups are ranked by their mean, because the best single
   run has had the most luck. A group that lacks a seed comes after the complete ones. The folds of a
   cross-validation count as seeds, because the best single fold has the easiest rows.
"""

from __future__ import annotations

import collections
import dataclasses
import math
import re
import statistics
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import Any, TypeVar

from coordinator.models.runs import Record
from federation.api import sentences
from federation.api.fields import metric_directions
from federation.models import app_metrics
from hanse.common.display import tables
from hanse.common.session.session import Session
from hanse.results import figures, model_cards, selection, setting_paths

PARTITION_SEED = f"{setting_paths.PARTITION}seed"

_SEED = re.compile(r"(.*[-_.])?(seed|random[-_]state)", re.IGNORECASE)
_FOLD = re.compile(
    r"(.*\.)?(?P<prefix>(cv|data|eval|split|test|val|valid|validation)[-_])?fold([-_](id|idx|index))?",
    re.IGNORECASE,
)
"""Such as `fold` and `cv-fold`, but neither `k-fold`, a number of folds, nor `bn-fold`, a switch."""

Settings = tuple[tuple[str, str], ...]
"""Names and values, as users write them."""

_Key = TypeVar("_Key", bound=Hashable)


@dataclasses.dataclass(frozen=True)
class Group:
    """The runs with the same settings, apart from their seeds.

    settings: those that tell it from other groups of its partition.
    values: the metric of each run that counts, by the run's name.
    seeds: how many seeds the partition's largest group has tried.
    """

    partition: Settings
    settings: Settings
    runs: tuple[Record, ...]
    values: Mapping[str, float]
    seeds: int

    @property
    def is_complete(self) -> bool:
        """Whether each seed counts. Otherwise its mean may leave out those with bad luck."""
        return len(self.values) == self.seeds

    @property
    def mean(self) -> float | None:
        return statistics.fmean(self.values.values()) if self.values else None

    @property
    def deviation(self) -> float | None:
        """The standard deviation of a sample, as R's `sd` gives it."""
        return statistics.stdev(self.values.values()) if len(self.values) > 1 else None

    @property
    def counted_runs(self) -> list[Record]:
        return [record for record in self.runs if record.run in self.values]

    def document(self) -> dict[str, Any]:
        return {
            "settings": dict(self.partition + self.settings),
            "mean": self.mean,
            "deviation": self.deviation,
            "counted": len(self.values),
            "runs": [record.run for record in self.runs],
        }


@dataclasses.dataclass(frozen=True)
class Ranking:
    """The result of `rank`.

    partitions: the groups of each, the best first.
    incomparable: by a run's name, why its result does not count. Failed and diverged runs are not listed.
    repetition: what tells the runs of a group apart, for sentences: `seed`, `fold`, or `seed-fold pair`.
    """

    metric: str
    direction: metric_directions.Direction | None
    is_maximised: bool
    partitions: Mapping[Settings, Sequence[Group]]
    incomparable: Mapping[str, str]
    repetition: str = "seed"

    @property
    def groups(self) -> list[Group]:
        return [group for groups in self.partitions.values() for group in groups]

    @property
    def counted_runs(self) -> list[Record]:
        return [record for group in self.groups for record in group.counted_runs]

    @property
    def has_seeds(self) -> bool:
        return any(group.seeds > 1 for group in self.groups)

    @property
    def varies_threshold(self) -> bool:
        """Whether the runs differ in a `threshold`, and report the sensitivity that it buys."""
        is_varied = any("threshold" in dict(group.settings) for group in self.groups)
        return is_varied and any("sensitivity" in record.metrics for record in self.counted_runs)

    @property
    def winners(self) -> list[Group]:
        """The best group of each partition that has a complete one."""
        return [groups[0] for groups in self.partitions.values() if groups[0].is_complete]

    @property
    def best(self) -> Group | None:
        """The best group; None if there are several partitions."""
        return self.winners[0] if self.winners and len(self.partitions) == 1 else None

    def sort_runs(self, records: Iterable[Record]) -> list[Record]:
        """Return these runs by partition, with the incomparable ones last. Otherwise their order stays."""
        places = {
            record.run: place
            for place, groups in enumerate(self.partitions.values())
            for group in groups
            for record in group.runs
        }
        return sorted(
            records, key=lambda record: (record.run in self.incomparable, places.get(record.run, math.inf))
        )

    def describe_caveats(self) -> list[str]:
        """Return sentences about what limits the comparison of the ranked runs."""
        keys = [figures.read_key(record) for record in self.counted_runs]
        unused_data = (record.report.dataUse.get("warning") for record in self.counted_runs)
        caveats = [*dict.fromkeys(filter(None, unused_data))]
        for groups in self.partitions.values():
            if len(groups) > 1 and _are_within_spread(groups[0], groups[1]):
                best, second = (format_settings(group.settings) for group in groups[:2])
                where = f" with {format_settings(groups[0].partition)}" if groups[0].partition else ""
                caveats.append(
                    f"The best two{where}, {best} and {second}, differ by less than their standard deviation."
                )
        if self.varies_threshold and self.metric == "accuracy":
            caveats.append(
                "If the cases are rare, accuracy favors a threshold that finds few of them. Choose the "
                "threshold by sensitivity and specificity instead."
            )
        if sampled := sum(key.asked != key.present for key in keys):
            caveats.append(
                f"In {sampled} of {len(keys)} runs, only a sample of the edges has measured {self.metric}. "
                "That adds chance to the ranking; evaluate on all edges to remove it."
            )
        elif partial := sum(self.metric in record.partial_metrics for record in self.counted_runs):
            caveats.append(f"In {partial} of {len(keys)} runs, {self.metric} does not cover all edges.")
        return caveats

    def describe_left_out(self) -> list[str]:
        """Return one sentence for each reason why runs are not ranked."""
        left_out = [
            record for group in self.groups for record in group.runs if record.run in self.incomparable
        ]
        return [
            f"{sentences.listed([record.notes.name or record.run for record in records], 3)}: {reason}"
            for reason, records in _split(left_out, lambda record: self.incomparable[record.run]).items()
        ]


def rank(records: Sequence[Record], metric: str = "", *, reverse: bool = False) -> Ranking:
    """Rank runs, which come oldest first, by a metric; without one, by the main metric.

    Raises: Refused if no run has that metric.
    """
    metric = selection.find_column(metric, records, "metric") if metric else selection.main_metric(records)
    direction = selection.direction(records, metric) if metric else None
    is_maximised = (direction is not None and direction.is_maximised) != reverse
    names = _list_varying_settings(records)
    seed_names = [name for name in names if _SEED.fullmatch(name) or _is_fold(name, records)]
    repetition = _name_repetition(seed_names)
    partition_names = [name for name in names if _chooses_data(name) and name not in seed_names]
    other_names = [name for name in names if name not in (*seed_names, *partition_names)]
    if any(name.startswith(setting_paths.PARTITION) for name in partition_names):
        records = [record for record in records if not _lacks_report(record)] or records
    partitions, incomparable = {}, dict[str, str]()
    for partition, members in _split(records, lambda record: _read(record, partition_names)).items():
        values = {
            record.run: value for record in members if (value := _find_value(record, metric)) is not None
        }
        incomparable |= _find_incomparable(
            [record for record in members if record.run in values], metric, seed_names
        )
        counted = {run: value for run, value in values.items() if run not in incomparable}
        groups = _group_seeds(partition, members, counted, other_names, seed_names)
        repeats = counted.keys() - {run for group in groups for run in group.values}
        incomparable |= dict.fromkeys(repeats, f"a later run has the same settings and {repetition}")
        sign = -1 if is_maximised else 1
        partitions[partition] = sorted(
            groups, key=lambda group: (not group.is_complete, group.mean is None, sign * (group.mean or 0))
        )
    return Ranking(metric, direction, is_maximised, partitions, incomparable, repetition)


def choose_group(session: Session, ranking: Ranking) -> Group | None:
    """Return the best group that has a result, and note what limits that choice.

    Of several partitions, the one that was begun last counts.
    """
    for partition, groups in reversed(list(ranking.partitions.items())):
        best = groups[0]
        if not best.values:
            continue
        if len(ranking.partitions) > 1:
            session.note(
                f"only the runs with {tables.plain(format_settings(partition))} are ranked, because the "
                "others have other data; choose those with runs(where=...)"
            )
        if not best.is_complete:
            count = f"{len(best.values)} of {best.seeds} {ranking.repetition}s"
            session.note(f"the best settings have a result for only {count}")
        return best
    return None


def sort_listed(session: Session, records: Sequence[Record], column: str) -> list[Record]:
    """Return runs that `selection.select` has sorted. If that was by a metric, incomparable ones go last."""
    metrics = {name.casefold() for record in records for name in record.metrics}
    metrics |= {f"{record.phase}.{name}".casefold() for record in records for name in record.metrics}
    if column.strip().casefold() not in metrics:
        return list(records)
    ranking = rank(sort_by_age(records), column)
    if len(ranking.partitions) > 1:
        session.note(f"the runs have {len(ranking.partitions)} partitions, and are ranked within each")
    note_left_out(session, ranking)
    return ranking.sort_runs(records)


def sort_by_age(records: Iterable[Record]) -> list[Record]:
    return sorted(records, key=lambda record: record.training.created_at or "")


def note_left_out(session: Session, ranking: Ranking) -> None:
    for sentence in ranking.describe_left_out():
        session.note(f"not ranked: {tables.plain(sentence)}")
    for sentence in ranking.describe_caveats():
        session.note(tables.plain(sentence))


def _is_fold(setting: str, records: Sequence[Record]) -> bool:
    """Whether a setting's name and values are those of a fold's index. `cv-fold=5,10` counts the folds."""
    if (match := _FOLD.fullmatch(setting)) is None:
        return False
    values = {value for record in records for _, value in _read(record, [setting])}
    values.discard(model_cards.shown(None, is_exact=True))  # of a run without the setting
    if not values or not all(value.isdecimal() for value in values):
        return False
    indices = sorted(map(int, values))
    return not match["prefix"] or indices[-1] - indices[0] < len(indices)


def _name_repetition(seed_names: Sequence[str]) -> str:
    if not any(map(_FOLD.fullmatch, seed_names)):
        return "seed"
    return "seed-fold pair" if any(map(_SEED.fullmatch, seed_names)) else "fold"


def format_settings(settings: Settings) -> str:
    return " ".join(f"{name}={value}" for name, value in settings)


def _are_within_spread(first: Group, second: Group) -> bool:
    if first.mean is None or second.mean is None:
        return False
    return abs(first.mean - second.mean) < max(first.deviation or 0, second.deviation or 0)


def _chooses_data(setting: str) -> bool:
    return setting == "spec.dataset" or setting.startswith(setting_paths.PARTITION)


def _lacks_report(record: Record) -> bool:
    """Only its report has a simulation's partition. A run that was killed, or still runs, is in none."""
    return bool(record.simulation) and not record.has_report


def _list_varying_settings(records: Sequence[Record]) -> list[str]:
    """Return the settings that a sweep has named, or else those that differ and are not in the key."""
    sweeps = [record.report.sweep for record in records if not _lacks_report(record)]
    if all(sweeps) and len({sweep["tag"] for sweep in sweeps}) == 1:
        return list(sweeps[0]["settings"])
    return [name for name in selection.differing_settings(records) if name not in ("app", "edges")]


def _read(record: Record, names: Sequence[str]) -> Settings:
    """Return a run's values of these settings. What a sweep has typed fills the gaps of a failed run."""
    typed = record.report.sweep.get("settings", {})
    return tuple(
        (
            name,
            setting_paths.unquote(typed.get(name, ""))
            or model_cards.shown(record.settings.get(name), is_exact=True),
        )
        for name in names
    )


def _find_value(record: Record, metric: str) -> float | None:
    value = selection.value_of(record, metric) if metric and record.can_be_best else None
    return value if isinstance(value, int | float) and math.isfinite(value) else None


def _split(records: Iterable[Record], key: Callable[[Record], _Key]) -> dict[_Key, list[Record]]:
    groups: dict[_Key, list[Record]] = {}
    for record in records:
        groups.setdefault(key(record), []).append(record)
    return groups


def _group_seeds(
    partition: Settings,
    records: Sequence[Record],
    values: Mapping[str, float],
    names: Sequence[str],
    seed_names: Sequence[str],
) -> list[Group]:
    """Return the groups of one partition. If no settings were tried with several seeds, each run is one."""
    by_settings = _split(records, lambda record: _read(record, names))
    seeds = max(len({_read(record, seed_names) for record in runs}) for runs in by_settings.values())
    groups = []
    for runs in by_settings.values() if seeds > 1 else ([record] for record in records):
        latest = {_read(record, seed_names): record.run for record in runs if record.run in values}
        counted = {run: values[run] for run in latest.values()}
        groups.append(Group(partition, _read(runs[0], names), tuple(runs), counted, seeds))
    return groups


def _find_incomparable(records: Sequence[Record], metric: str, seed_names: Sequence[str]) -> dict[str, str]:
    """Return why runs of one partition differ from the others, by their names."""
    keys = {record.run: figures.read_key(record) for record in records}
    reasons: dict[str, str] = {}

    def list_remaining(members: Iterable[Record]) -> dict[str, figures.Key]:
        return {record.run: keys[record.run] for record in members if record.run not in reasons}

    codes = {run: key.code for run, key in keys.items()}
    reasons |= dict.fromkeys(_find_minority(codes), "its code differs from that of the other runs")
    for members in _split(records, lambda record: record.settings.get(PARTITION_SEED)).values():
        digests = {run: key.data for run, key in list_remaining(members).items()}
        reasons |= dict.fromkeys(_find_minority(digests), "its data differ from those of the other runs")
    reasons |= _find_failures(list_remaining(records))
    if metric.partition(".")[0] not in app_metrics.PHASES:
        reasons |= _find_other_phases(list_remaining(records), metric)
    for members in _split(records, lambda record: _read(record, seed_names)).values():
        reasons |= _find_other_edges(list_remaining(members))
    return reasons


def _find_minority(values: Mapping[str, Hashable]) -> list[str]:
    """Return the runs whose known value is not the commonest one. In a tie, the latest run's counts."""
    counts = collections.Counter(value for value in reversed(list(values.values())) if value is not None)
    commonest = max(counts, key=lambda value: counts[value], default=None)
    return [run for run, value in values.items() if value not in (None, commonest)]


def _find_failures(keys: Mapping[str, figures.Key]) -> dict[str, str]:
    """Return the runs in which an edge has failed, unless it has failed in all."""
    counts = collections.Counter(edge for key in keys.values() for edge in key.failed)
    reasons = {}
    for run, key in keys.items():
        if edges := sorted(edge for edge in key.failed if counts[edge] < len(keys)):
            reasons[run] = f"{sentences.listed(edges)} failed in the measured round ({key.failed[edges[0]]})"
    return reasons


def _find_other_phases(keys: Mapping[str, figures.Key], metric: str) -> dict[str, str]:
    """Figures from training never displace those of an evaluation, however many they are."""
    evaluated = {run: key.phase for run, key in keys.items() if key.phase != "Train"}
    runs = [*_find_minority(evaluated), *(keys.keys() - evaluated.keys() if evaluated else ())]
    return {run: f"its {metric} is from another phase, {keys[run].phase}" for run in runs}


def _find_other_edges(keys: Mapping[str, figures.Key]) -> dict[str, str]:
    """The runs with the most edges set the standard. An edge that was only not sampled is present."""
    present = {run: key.present for run, key in keys.items() if key.present is not None}
    most = max(map(len, present.values()), default=0)
    largest = {run: edges for run, edges in present.items() if len(edges) == most}
    reasons = dict.fromkeys(_find_minority(largest), "other edges have measured it")
    for run in present.keys() - largest.keys():
        missing = sorted(frozenset().union(*largest.values()) - present[run])
        reasons[run] = f"it was measured without {sentences.listed(missing)}"
    return reasons
