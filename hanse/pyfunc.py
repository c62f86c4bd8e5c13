"""Loads the models that Hanse 0.2 has logged in MLflow.

Their file MLmodel names this module, so it keeps its name. Newer models contain their own loader.
"""

from __future__ import annotations

from pathlib import Path

from federation.api import user_errors
from federation.serving import pyfunc


class Model(pyfunc.Model):
    """Answers MLflow's calls with the app's predictor.

    Raises: Error, OSError.
    """

    def __init__(self, directory: Path) -> None:
        try:
            super().__init__(directory)
        except pyfunc.NotLoadable as error:
            raise user_errors.Refused(str(error)) from error


def _load_pyfunc(path: str) -> Model:
    """MLflow calls this with the model's folder."""
    return Model(Path(path))
