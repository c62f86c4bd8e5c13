"""Helm, for tests of the charts."""

from __future__ import annotations

import os
import pathlib
import subprocess

from hanse.simulation.lab import programs
from tests.programs import HELM
from tools import conda


def program() -> str:
    """Return Helm: this machine's own, conda-forge's or one that is built. The last two stay cached."""
    return conda.program("helm", "kubernetes-helm") or str(programs.ensure_program(HELM, print))


def run(*words: str, kubeconfig: pathlib.Path | None = None) -> str:
    """Run Helm and return its output. Raises: AssertionError with what it said."""
    environment = {**os.environ, "KUBECONFIG": str(kubeconfig or os.devnull)}
    done = subprocess.run([program(), *words], capture_output=True, text=True, env=environment)
    assert done.returncode == 0, done.stderr
    return done.stdout
