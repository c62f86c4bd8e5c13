"""A ready-made Flower app that counts what data sets contain, for `hanse datasets compare`.

The package `dataset_statistics` and pyproject.toml are the app. It is packed and sent to edges like any other
app. `hanse` itself uses `cells` and `stability` to show the result.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

DIRECTORY: Final = Path(__file__).parent
"""The directory of the app, with its pyproject.toml."""
