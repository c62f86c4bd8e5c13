"""Shows and compares model cards. Pure.

Cards of older releases lack some fields; what they lack is not shown.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from coordinator.models import same_clusters
from coordinator.models.runs import flat
from federation.api import sentences
from federation.models import app_metrics, data_use, figure_coverage, round_history
from federation.models.cards import Card, Parent
from hanse.common.display import tables

DIGITS = 12
"""How much of a digest is shown to people."""

_LIST_ITEMS = 10


def metrics(card: Card) -> dict[str, float]:
    """Return the metrics of the stored model's round, by phase and name, such as `Evaluate.auc`."""
    return {
        f"{entry['phase']}.{name}": value
        for entry in card.get("metrics") or ()
        if entry["round"] == card.get("round")
        for name, value in entry["values"].items()
        if value is not None
    }


def settings(card: Card) -> dict[str, Any]:
    """Return everything that the model depends on, by dotted path."""
    criterion = {key: value for key, value in (card.get("kept") or {}).items() if key in ("metric", "mode")}
    return dict(
        flat(
            {
                "app": card.get("app_digest"),
                "dataset": card.get("dataset"),
                "clusters": sorted(card.get("examples") or {}),
                "from": card.get("parent") or {},
                "keep": criterion,
                "packages": card.get("packages") or {},
                "base model": card.get("base_models") or {},
                "rounds": rounds(card),
                **{
                    key: value
                    for key, value in (card.get("configuration") or {}).items()
                    if key != "appDigest"
                },
            }
        )
    )


def rounds(card: Card) -> int | None:
    """Return how many rounds the training had."""
    return (card.get("kept") or {}).get("rounds") or max(
        (entry["round"] for entry in card.get("metrics") or ()), default=None
    )


def comparison(cards: Sequence[Card]) -> tuple[dict[str, list[Any]], dict[str, list[Any]]]:
    """Return the metrics of each model, and the settings that are not the same for all, by name.

    A list has one value for each model; None if it has none.
    """
    measured, configured = (_by_name([read(card) for card in cards]) for read in (metrics, settings))
    if None in configured.get("clusters", ()):  # apps of the older API do not report examples
        del configured["clusters"]
    return measured, {
        name: values for name, values in configured.items() if any(value != values[0] for value in values)
    }


def on_same_clusters(cards: Sequence[Card]) -> dict[str, same_clusters.Shared | None]:
    """Return the metrics that different clusters evaluated, on those that evaluated all models.

    A metric is None if there is no such cluster, or if the clusters had other partitions.
    """
    evaluations = [_evaluation(card) for card in cards]
    return {
        f"Evaluate.{name}": None if _differ_in_partition(cards) else same_clusters.shared(evaluations, name)
        for name in sorted({name for evaluation in evaluations for name in evaluation.metrics})
        if same_clusters.differ(evaluations, name)
    }


def metric_tables(titles: Sequence[str], cards: Sequence[Card]) -> Iterator[str]:
    """Yield the kept round and the metrics of each model, and then those on the same clusters."""
    measured = _by_name([_list_shown_metrics(card) for card in cards])
    yield side_by_side("METRIC", titles, {"kept round": list(map(_kept_round, cards)), **measured})
    by_clusters: dict[tuple[str, ...], dict[str, list[Any]]] = {}
    differing = on_same_clusters(cards)
    for name, shared in differing.items():
        if shared is not None and not app_metrics.is_auxiliary(name):
            by_clusters.setdefault(tuple(shared.clusters), {})[name] = shared.values
    if _differ_in_partition(cards):
        yield "\nThese runs have different partitions, so edges of the same name had other rows."
    elif differing:
        yield "\nDifferent clusters evaluated these models, so the averages above cannot be compared."
    for clusters, values in by_clusters.items():
        yield tables.plain(f"On the same clusters ({sentences.listed(clusters)}):")
        yield side_by_side("METRIC", titles, values)


def side_by_side(
    head: str, titles: Sequence[str], rows: Mapping[str, Sequence[Any]], *, is_exact: bool = False
) -> str:
    """Return a table with a column for each model."""
    cells = [[name, *(shown(value, is_exact=is_exact) for value in values)] for name, values in rows.items()]
    return tables.table((head, *titles), cells)


def _differ_in_partition(cards: Sequence[Card]) -> bool:
    return same_clusters.have_other_rows(
        [(card.get("configuration") or {}).get("partition") for card in cards]
    )


def _evaluation(card: Card) -> round_history.Phase:
    return round_history.phase_from((card.get("kept_metrics") or {}).get("Evaluate") or {})


def _list_shown_metrics(card: Card) -> dict[str, float | str]:
    measured: dict[str, float | str] = {**metrics(card), **_lists(card)}
    for entry in card.get("metrics") or ():
        if entry["round"] != card.get("round"):
            continue
        coverage = figure_coverage.read(entry)
        for name, value in entry["values"].items():
            if value is not None and (remark := coverage.remark(name)):
                measured[f"{entry['phase']}.{name}"] = shown(value) + remark
    return {name: value for name, value in measured.items() if not app_metrics.is_auxiliary(name)}


def _lists(card: Card) -> dict[str, str]:
    return {
        f"{phase}.{name}": sentences.listed([shown(item) or "nan" for item in items], _LIST_ITEMS)
        for phase, measured in (card.get("kept_metrics") or {}).items()
        for name, items in measured.get("lists", {}).items()
    }


def _kept_round(card: Card) -> str:
    total = rounds(card)
    return f"{card.get('round')}" + (f" of {total}" if total else "")


def _by_name(columns: Sequence[Mapping[str, Any]]) -> dict[str, list[Any]]:
    names = dict.fromkeys(name for column in columns for name in column)
    return {name: [column.get(name) for column in columns] for name in names}


def shown(value: Any, *, is_exact: bool = False) -> str:
    """Return a value for people, with digests shortened. is_exact: a setting, which is not rounded."""
    if isinstance(value, bool) or value is None:
        return "" if value is None else str(value).lower()
    if isinstance(value, float):
        return repr(value) if is_exact else sentences.number(value)
    if isinstance(value, list | tuple):
        return ", ".join(map(str, value))
    return _short(str(value))


def _short(text: str) -> str:
    digest = text.removeprefix("sha256:")
    is_digest = len(digest) == 64 and all(character in "0123456789abcdef" for character in digest)
    return digest[:DIGITS] if is_digest else text


def description(title: str, card: Card) -> Iterator[str]:
    """Yield lines that say where a model comes from."""
    parent, kept_round = card.get("parent") or {}, card.get("kept") or {}
    configuration = card.get("configuration") or {}
    yield tables.plain(f"{title}: round {_kept_round(card)}")
    yield ""
    examples = card.get("examples") or {}
    facts = {
        "kept": kept_round.get("why"),
        "sha256": card.get("sha256"),
        "training": card.get("training"),
        "from": _parent(parent),
        "app": card.get("app_digest"),
        "base model": describe_base_models(card),
        "dataset": card.get("dataset"),
        "examples": ", ".join(f"{name} {count}" for name, count in examples.items()),
        "rounds": _describe_members(card),
        "evaluation": ", ".join(_evaluation(card).clusters),
        "strategy": _pairs(configuration.get("strategy") or {}),
        "run config": _pairs(configuration.get("runConfig") or {}),
        "updates": configuration.get("updatePrecision", ""),
        "images": _pairs(configuration.get("images") or {}),
        "versions": _pairs(configuration.get("versions") or {}),
        "packages": _pairs(card.get("packages") or {}),
    }
    yield from (tables.plain(f"{label:<12}{value}") for label, value in facts.items() if value)
    yield from (
        f"{label:<12}{text}" for label, text in data_use.lines(data_use.of_card(card), all_in="-o json")
    )
    if measured := _list_shown_metrics(card):
        yield ""
        yield tables.table(("METRIC", "VALUE"), [(name, shown(value)) for name, value in measured.items()])
    if left_out := card.get("metrics_left_out"):
        yield tables.plain(left_out)


def _describe_members(card: Card) -> str:
    """Return in which rounds each cluster has trained; empty if all of them have in the same."""
    members = card.get("members") or {}
    spans = {
        name: f"{member['rounds']} ({member['first_round']} to {member['last_round']})"
        if member["rounds"]
        else "0"
        for name, member in members.items()
    }
    return ", ".join(f"{name} {span}" for name, span in spans.items()) if len({*spans.values()}) > 1 else ""


def describe_base_models(card: Card) -> str:
    return ", ".join(f"{name} at {commit}" for name, commit in (card.get("base_models") or {}).items())


def _parent(parent: Parent) -> str:
    if not parent:
        return ""
    round_note = f", round {parent['round']}" if "round" in parent else ""
    return f"{parent.get('training') or parent.get('url')}{round_note} (sha256 {parent.get('sha256')})"


def _pairs(values: Mapping[str, Any]) -> str:
    return ", ".join(f"{name} {shown(value, is_exact=True)}" for name, value in flat(values))
