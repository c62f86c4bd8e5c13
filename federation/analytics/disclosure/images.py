"""Chooses the images from which a template computes its model and its metrics. Pure.

No image is chosen by its class, because that would bias the model and its metrics. An edge trains on a class
of too few persons, and only keeps its name back.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from federation.analytics.disclosure.limits import LOWER_LIMIT, Limits, Withheld
from federation.analytics.disclosure.persons import Persons
from federation.analytics.reader.cells import Flags

LEFT_OUT = "of a class, or in a validation, with too few persons"
"""Why `choose` has left images out."""


def list_rare_classes(classes: Sequence[str], folders: Sequence[str], limits: Limits) -> frozenset[str]:
    """Return the classes whose names may not leave. folders: see `choose`."""
    names = np.array(classes, str)
    return frozenset(names[_to_persons(folders, limits).find_rare(names)].tolist())


def choose(
    classes: Sequence[str],
    folders: Sequence[str],
    is_training: Flags,
    limits: Limits,
    *,
    keeps_rare_classes: bool = False,
) -> Flags:
    """Return which images may be used, or raise Withheld if too few remain.

    folders: for each image, its folder below that of the class. If the owner sets `spec.columns.person`, that
    folder is the person. Otherwise each image counts as one.
    keeps_rare_classes: the caller sends no name of `list_rare_classes`.
    """
    persons, names = _to_persons(folders, limits), np.array(classes, str)
    common = names[is_training][~persons[is_training].find_rare(names[is_training])]
    if not len(common):
        raise Withheld(
            f"this edge refuses, because no class has {limits.minimum_persons} persons to train on; add "
            f"images, train without this edge, or {LOWER_LIMIT}"
        )
    is_kept = np.isin(names, common) | keeps_rare_classes | (not limits.is_active)
    return is_kept & (is_training | persons[is_kept & ~is_training].are_enough)


def _to_persons(folders: Sequence[str], limits: Limits) -> Persons:
    keys = np.unique(folders, return_inverse=True)[1] if limits.person else np.arange(len(folders))
    return Persons(keys, limits.minimum_persons)
