"""Finds datasets that share files, so that a rule about one of them does not protect the other. Pure.

An owner may intend an overlap, so it stops nothing. The warnings mention datasets that a training has not
asked for, so they are only for the owner and never reach the hub.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from edge_agent.policy import sources
from federation.api import dataset
from federation.api.statuses import conditions, reasons

REMEDY = "give each dataset its own folder or volume, unless you intend this"


@dataclasses.dataclass(frozen=True, slots=True)
class Overlap:
    """One pair of datasets with common files. `fault` reads the same for both of them."""

    fault: str
    is_private: bool

    @property
    def warning(self) -> str:
        return f"{self.fault[0].upper()}{self.fault[1:]}; {REMEDY}."


def find(spec: dataset.EdgeDatasetSpec, peers: Iterable[dataset.EdgeDatasetSpec]) -> list[Overlap]:
    """Return the overlaps of a dataset with the edge's other datasets, those with private data first."""
    overlaps = {overlap for peer in peers if peer.name != spec.name for overlap in _compare(spec, peer)}
    return _sort(overlaps)


def find_all(specs: Iterable[dataset.EdgeDatasetSpec]) -> list[Overlap]:
    """Return each overlap on an edge once, those with private data first."""
    peers = list(specs)
    return _sort({overlap for spec in peers for overlap in find(spec, peers)})


def build_conditions(
    spec: dataset.EdgeDatasetSpec, peers: Iterable[dataset.EdgeDatasetSpec]
) -> list[Mapping[str, Any]]:
    """Return the Overlapping condition of a dataset, or nothing if it shares no files."""
    overlaps = find(spec, peers)
    if not overlaps:
        return []
    reason = reasons.EdgeDatasetReason.FILES_SHARED
    if overlaps[0].is_private:
        reason = reasons.EdgeDatasetReason.PRIVATE_FILES_SHARED
    message = overlaps[0].warning
    if len(overlaps) > 1:
        message += f" `hanse doctor` lists all {len(overlaps)} overlaps."
    return [conditions.condition(reasons.EdgeDatasetCondition.OVERLAPPING, True, reason, message)]


def _sort(overlaps: Iterable[Overlap]) -> list[Overlap]:
    return sorted(overlaps, key=lambda overlap: (not overlap.is_private, overlap.fault))


def _compare(*pair: dataset.EdgeDatasetSpec) -> Iterator[Overlap]:
    first, second = sorted(pair, key=lambda spec: (spec.privacy is None, spec.name))
    if _share_files(sources.describe(first.volume), sources.describe(second.volume)):
        yield Overlap(_describe_common_data(first, second), is_private=first.privacy is not None)
    for writer, holder in ((first, second), (second, first)):
        results = sources.describe_results(writer.results)
        if results is not None and _share_files(results, sources.describe(holder.volume)):
            is_private = holder.privacy is not None
            title = f'{"private dataset" if is_private else "dataset"} "{holder.name}"'
            fault = (
                f'the results of dataset "{writer.name}" share a volume with the files of {title}, so apps '
                f'on "{writer.name}" may read or change those files, and apps on "{holder.name}" may read '
                "the results"
            )
            yield Overlap(fault, is_private)


def _share_files(first: sources.Source, second: sources.Source) -> bool:
    """Whether one location contains the other. Links and two PVCs of one disk are not visible here."""
    depth = min(len(first.location), len(second.location))
    return first.location[:depth] == second.location[:depth]


def _describe_common_data(first: dataset.EdgeDatasetSpec, second: dataset.EdgeDatasetSpec) -> str:
    """If only one of the two is private, it must be `first`."""
    if first.privacy is None:
        return (
            f'datasets "{first.name}" and "{second.name}" overlap, so an app that you allow on one can read '
            "files of the other, even if a rule denies that one"
        )
    if second.privacy is None:
        return (
            f'private dataset "{first.name}" overlaps with "{second.name}", so any app that runs on '
            f'"{second.name}" bypasses its protection, and can reveal its rows without noise or a budget'
        )
    return (
        f'private datasets "{first.name}" and "{second.name}" overlap, so their common files have only the '
        "weaker of the two protections"
    )
