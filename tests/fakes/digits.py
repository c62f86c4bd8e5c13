"""scikit-learn's digits in three sets: the persons of four edges, a public sample, and rows for the test."""

from __future__ import annotations

import numpy as np

EDGES, PERSONS = 4, 300


def split() -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return 1,200 private rows, 97 public ones and 500 for the test. The last column has the digit."""
    from sklearn import datasets

    rows = np.column_stack(datasets.load_digits(return_X_y=True)).astype(int)
    private, public, test = np.split(rows[np.random.default_rng(0).permutation(len(rows))], [1200, 1297])
    return private, public, test
