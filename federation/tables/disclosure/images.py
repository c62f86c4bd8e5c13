"""Chooses the images from which a template computes its model and its metrics. Pure."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from federation.tables.cells import Flags
from federation.tables.disclosure.limits import Limits, Withheld
from federation.tables.disclosure.persons import Persons

LEFT_OUT = "of a class, or in a validation, with too few persons"


def choose(classes: Sequence[str], folders: Sequence[str], is_training: Flags, limits: Limits) -> Flags:
    """Return which images may be used, or raise Withheld if too few remain.

    folders: for each image, its folder below that of the class. If the owner sets `spec.columns.person`, that
    folder is the person. Otherwise each image counts as one.
    """
    keys = np.unique(folders, return_inverse=True)[1] if limits.person else np.arange(len(classes))
    persons, names = Persons(keys, limits.minimum_persons), np.array(classes, str)
    common = names[is_training][~persons[is_training].find_rare(names[is_training])]
    if not len(common):
        raise Withheld(
            f"this edge refuses, because no class has {limits.minimum_persons} persons to train on; add "
            "images, train without this edge, or ask its owner to lower minimum-persons"
        )
    is_kept = np.isin(names, common) | (not limits.is_active)
    return is_kept & (is_training | persons[is_kept & ~is_training].are_enough)
