"""Cuts a site's readings into windows, and holds out the latest ones.

A site's CSV file has a header, the times in its first column, and one sensor in each further column. Write
the times in UTC, as in `2026-03-10 08:00`. An empty cell is a missing reading.
"""

import csv
from pathlib import Path

import numpy as np
import torch


def read(path, readings_per_day):
    """Return steps x sensors at regular times: the mean of each step's readings, or NaN if it has none."""
    with Path(path).open(newline="", encoding="utf-8") as file:
        _, *rows = filter(None, csv.reader(file))
    seconds = np.array([row[0] for row in rows], "datetime64[s]").astype(np.int64)
    values = np.array([[float(cell or "nan") for cell in row[1:]] for row in rows])
    steps = seconds * readings_per_day // 86400
    steps -= steps.min()
    sums, counts = np.zeros((2, steps.max() + 1, values.shape[1]))
    np.add.at(sums, steps, np.nan_to_num(values))
    np.add.at(counts, steps, ~np.isnan(values))
    return sums / np.where(counts, counts, np.nan)


def split(series, window, horizon, held_out_fraction):
    """Return the training windows and the held-out ones.

    No held-out reading is in a training window, or in the scale. A held-out window may begin before the
    cut-off, because a forecast knows the past. Each sensor is divided by its standard deviation, so that
    errors in different units can be averaged.
    """
    cut_off = round(len(series) * (1 - held_out_fraction))
    spread = np.nanstd(series[:cut_off], axis=0)
    scaled = series / np.where(spread > 0, spread, 1)
    training = cut_windows(scaled[:cut_off], window, horizon)
    return training, cut_windows(scaled[max(cut_off - window, 0) :], window, horizon)


def cut_windows(series, window, horizon):
    """Return the past (n x window) and the future (n x horizon) of each stretch without a missing reading."""
    length = window + horizon
    stretches = torch.zeros(0, length)
    if len(series) >= length:
        stretches = torch.tensor(series, dtype=torch.float32).unfold(0, length, 1).reshape(-1, length)
        stretches = stretches[~stretches.isnan().any(dim=1)]
    if not len(stretches):
        raise ValueError(f"training and evaluation each need {length} readings in a row; lower window")
    return stretches[:, :window], stretches[:, window:]
