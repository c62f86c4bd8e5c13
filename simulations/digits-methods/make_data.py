"""Writes scikit-learn's handwritten digits to digits.csv. README.md names their authors."""

import numpy as np
from sklearn.datasets import load_digits

if __name__ == "__main__":
    digits = load_digits()
    header = ",".join([*digits.feature_names, "digit"])
    rows = np.column_stack([digits.data, digits.target])
    np.savetxt("digits.csv", rows, fmt="%d", delimiter=",", header=header, comments="")
    print(f"digits.csv has {len(rows):,} rows")
