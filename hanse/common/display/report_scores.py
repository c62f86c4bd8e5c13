"""The report's section about a model of two classes: the ROC curve and the calibration plot.

Both follow from the summed histograms of its scores (`app_metrics.SCORES`).
"""

from __future__ import annotations

import dataclasses
import io
import logging
import math
from typing import Final

import numpy as np
import numpy.typing as npt

from federation.models import app_metrics, round_history
from hanse.common.display import intervals

_GROUPS: Final = 10
_LEAST_GROUP_ROWS: Final = 20

Floats = npt.NDArray[np.float64]


@dataclasses.dataclass(frozen=True)
class Scores:
    """For each bin: its probability of the class `positive`, ascending, and its rows with and without it."""

    positive: str
    scores: Floats
    positives: Floats
    negatives: Floats

    @classmethod
    def of(cls, phase: round_history.Phase) -> Scores | None:
        """None if the app has reported no histograms, or ones that make no sense."""
        name = next((name for name in phase.lists if name.startswith(app_metrics.SCORES)), "")
        lists = [phase.lists.get(key, ()) for key in (name, app_metrics.POSITIVES, app_metrics.NEGATIVES)]
        if len(set(map(len, lists))) > 1:
            return None
        values = np.array(lists, np.float64)
        if not (np.isfinite(values).all() and (values >= 0).all() and values[1:].sum(axis=1).all()):
            return None
        return cls(name.removeprefix(app_metrics.SCORES), *values)

    @property
    def auc_limits(self) -> tuple[float, float] | None:
        """DeLong's interval on the scale of the logit. It takes the rows for independent."""
        positives, negatives = self.positives.sum(), self.negatives.sum()
        below = (np.cumsum(self.negatives) - self.negatives / 2) / negatives
        above = 1 - (np.cumsum(self.positives) - self.positives / 2) / positives
        auc = float(self.positives @ below / positives)
        if min(positives, negatives) < _LEAST_GROUP_ROWS or not 0 < auc < 1:
            return None
        variance = self.positives @ (below - auc) ** 2 / positives / (positives - 1)
        variance += self.negatives @ (above - auc) ** 2 / negatives / (negatives - 1)
        centre, margin = math.log(auc / (1 - auc)), 1.96 * math.sqrt(variance) / auc / (1 - auc)
        return 1 / (1 + math.exp(margin - centre)), 1 / (1 + math.exp(-margin - centre))

    def calibration(self) -> list[tuple[float, float, int]]:
        """Return the predicted and the observed share, and the rows, of groups of about equal size."""
        rows = self.positives + self.negatives
        count = int(min(_GROUPS, max(rows.sum() // _LEAST_GROUP_ROWS, 2)))
        groups = ((np.cumsum(rows) - rows / 2) / rows.sum() * count).astype(int)
        sums = (np.bincount(groups, values) for values in (self.scores * rows, self.positives, rows))
        return [(ours / size, true / size, int(size)) for ours, true, size in zip(*sums, strict=True) if size]


def pictures(scores: Scores, *, has_intervals: bool) -> dict[str, bytes]:
    """Return PNG files by their caption."""
    logging.getLogger("matplotlib").setLevel(logging.ERROR)
    from matplotlib.figure import Figure  # it takes half a second

    figures = {
        caption: Figure(figsize=(3.8, 3.6), layout="tight") for caption in ("ROC curve", "Calibration")
    }
    roc, calibration = (figure.subplots() for figure in figures.values())
    alarms, hits = (
        np.append(0, np.cumsum(counts[::-1])) / counts.sum()
        for counts in (scores.negatives, scores.positives)
    )
    roc.plot(alarms, hits)
    roc.set(xlabel="1 − specificity", ylabel="sensitivity")
    predicted, observed, rows = np.array(scores.calibration()).T
    limits = np.array([intervals.wilson(share, count) for share, count in zip(observed, rows, strict=True)]).T
    calibration.errorbar(predicted, observed, np.abs(limits - observed) if has_intervals else None, fmt="o-")
    calibration.set(xlabel="predicted probability", ylabel="observed share")
    files = {}
    for (caption, figure), top in zip(figures.items(), (1, max(predicted.max(), limits.max())), strict=True):
        (axis,) = figure.axes
        axis.plot([0, top], [0, top], ":", color="grey")
        axis.grid(alpha=0.3)
        figure.savefig(drawn := io.BytesIO(), dpi=120)
        files[caption] = drawn.getvalue()
    return files
