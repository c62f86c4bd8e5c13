"""Reads the files of SPSS, Stata and SAS with pyreadstat, which an app brings among its packages."""

from __future__ import annotations

import importlib
import importlib.util
import math
from pathlib import Path
from typing import Any, Final

READERS: Final = {
    ".sav": "read_sav",
    ".zsav": "read_sav",
    ".dta": "read_dta",
    ".sas7bdat": "read_sas7bdat",
    ".xpt": "read_xport",
}
MAXIMUM_BYTES: Final = 256 << 20
"""Such a file is read into memory as a whole."""
MISSING: Final = "a file of SPSS, Stata or SAS needs the package pyreadstat among the app's dependencies"


def is_available() -> bool:
    return importlib.util.find_spec("pyreadstat") is not None


def find_catalog(path: Path) -> Path | None:
    """Return the file with the value labels of a SAS table: that of its name, or else SAS's default."""
    catalogs = (path.with_name(f"{name}.sas7bcat") for name in (path.stem, "formats"))
    return next(filter(Path.is_file, catalogs), None) if path.suffix.lower() == ".sas7bdat" else None


def read(path: Path) -> list[list[Any]]:
    """Return the names and the rows. A declared gap is empty. Raises: any exception of the library.

    A column gets its value labels if each value has one. An age with only a label for 99 stays a number.
    """
    library = importlib.import_module("pyreadstat")
    values_by_name, about = getattr(library, READERS[path.suffix.lower()])(str(path), output_format="dict")
    labels_by_name = about.variable_value_labels
    if catalog := find_catalog(path):
        formats = library.read_sas7bcat(str(catalog), output_format="dict")[1].value_labels
        labels_by_name = {name: formats.get(key, {}) for name, key in about.variable_to_label.items()}
    columns = []
    for name, values in values_by_name.items():
        cells = [
            "" if cell is None or (isinstance(cell, float) and math.isnan(cell)) else cell
            for cell in (values.tolist() if hasattr(values, "tolist") else values)
        ]
        labels = {"": "", **labels_by_name.get(name, {})}
        columns.append([name, *(map(labels.get, cells) if labels.keys() >= set(cells) else cells)])
    return [list(row) for row in zip(*columns, strict=True)]
