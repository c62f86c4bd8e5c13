"""Finds the filters of a `release` and runs them in order. A missing or failing filter lets nothing pass.

An owner's own filter is an entry point in the `hanse.filters` group, such as this one::

    def cap(reply, settings):
        limit = float(settings["at"])
        return reply.with_changes(lambda block: block.clip(-limit, limit))

The gate logs only the type of a filter's exception, except for `replies.Stopped`, whose message must
therefore contain no data.
"""

from __future__ import annotations

import dataclasses
import importlib.metadata
import math
from collections.abc import Mapping, Sequence

import numpy as np

from edge_agent.gate.filters import replies, standard
from federation.api.owner_rules import release as api

ENTRY_POINT_GROUP = "hanse.filters"

_OWN_CAUSES = (replies.Cause.TOO_FEW_EXAMPLES, replies.Cause.NOT_FINITE, replies.Cause.FILTER_FAILED)
"""Those of this module and of the standard filters. Their texts quote no values."""


@dataclasses.dataclass(frozen=True, slots=True)
class Link:
    """A filter with its settings. Standard filters have the name of their field."""

    name: str
    function: replies.Filter
    settings: Mapping[str, str]


def load(release: api.Release) -> tuple[Link, ...]:
    """Return the filters in their order. Clipping and rounding are last, so that no filter undoes them.

    Raises: replies.Refused if one cannot be loaded.
    """
    links = []
    if release.minimum_examples:
        minimum = {"minimum": str(release.minimum_examples)}
        links.append(Link("minimumExamples", standard.minimum_examples, minimum))
    links += [Link(custom.name, _load_installed(custom.name), custom.settings) for custom in release.filters]
    if release.clip_norm:
        links.append(Link("clipNorm", standard.clip, {"norm": release.clip_norm}))
    if release.integer_norm:
        name = "integerClipNorm" if release.integer_clip_norm else "clipNorm"
        links.append(Link(name, standard.clip_integers, {"norm": release.integer_norm}))
    if release.round_to:
        links.append(Link("roundTo", standard.round_changes, {"step": release.round_to}))
    return (*links, Link("metrics", standard.round_metrics, {"decimals": str(release.metric_decimals)}))


def _load_installed(name: str) -> replies.Filter:
    try:
        (entry_point,) = importlib.metadata.entry_points(group=ENTRY_POINT_GROUP, name=name)
        function: replies.Filter = entry_point.load()
    except (Exception, SystemExit) as error:
        raise replies.Refused(
            f"the filter {name} cannot be loaded; ask the edge's owner to install it in the gate's image",
            replies.Cause.FILTER_FAILED,
        ) from error
    return function


def apply(links: Sequence[Link], reply: replies.Reply) -> replies.Reply:
    """Return the filtered reply. All of its values were read once, and are finite.

    Raises: replies.Stopped, and never replies.Refused: a filter has seen the data.
    """
    place = "the reply"
    try:
        with np.errstate(all="ignore"):
            for link in links:
                place = f"filter {link.name}"
                reply = _take_values(reply, link.function(reply, link.settings))
            place = "the filtered reply"
            _check_values(reply)
    except replies.Stopped as error:
        if error.cause in _OWN_CAUSES:
            raise replies.Stopped(f"{place}: {error}", error.cause) from None
        raise replies.Stopped(f"{place}: it refuses the values", replies.Cause.FILTER_STOPPED) from error
    except (Exception, SystemExit) as error:  # its text can quote the values
        raise replies.Stopped(f"{place}: {type(error).__name__}", replies.Cause.FILTER_FAILED) from None
    return reply


def _take_values(before: replies.Reply, after: replies.Reply) -> replies.Reply:
    """Take a filter's values, and nothing else that it has changed or added."""
    if [(array.name, array.shape) for array in before.arrays] != [
        (array.name, array.shape) for array in after.arrays
    ]:
        raise replies.Stopped("it returned other arrays than it got", replies.Cause.FILTER_FAILED)
    arrays = tuple(
        dataclasses.replace(array, values=filtered.values)
        for array, filtered in zip(before.arrays, after.arrays, strict=True)
    )
    metrics = {name: float(after.metrics[name]) for name in before.metrics if name in after.metrics}
    return dataclasses.replace(before, arrays=arrays, metrics=metrics)


def _check_values(reply: replies.Reply) -> None:
    for array in reply.arrays:
        for start, stop in array.spans():
            block = array.values(start, stop)
            if block.shape != (stop - start,) or not np.isfinite(block).all():
                raise replies.Stopped(
                    f"array {array.name} has values that are missing or not finite", replies.Cause.NOT_FINITE
                )
    if not all(map(math.isfinite, reply.metrics.values())):
        raise replies.Stopped("a metric is not finite", replies.Cause.NOT_FINITE)
