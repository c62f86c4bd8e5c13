"""kubectl, for features that only it has: rendering kustomizations, and requests as another user."""

from __future__ import annotations

import functools
import os
import pathlib
import shutil
import subprocess
from typing import Any

import pytest

from tests.fakes import controlplane, fast_yaml


def program() -> pathlib.Path:
    """Return kubectl, from where the API server is or from PATH; skip the test where there is none."""
    server = controlplane.programs().get("kube-apiserver")
    beside = server.with_name("kubectl") if server else None
    path = str(beside) if beside and os.access(beside, os.X_OK) else shutil.which("kubectl")
    if path is None:
        pytest.skip("no kubectl; put one into PATH, or run `hanse lab up` once")
    return pathlib.Path(path)


def run(*arguments: str, kubeconfig: pathlib.Path | None = None) -> subprocess.CompletedProcess[str]:
    """Run kubectl; a failure is the caller's to look at. Only the test's own time limit ends it."""
    named = [f"--kubeconfig={kubeconfig}"] if kubeconfig else []
    command, variables = [str(program()), *named, *arguments], os.environ | controlplane.LESS_CPU_TIME
    return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)


def rendered(directory: pathlib.Path) -> list[dict[str, Any]]:
    """Return the objects of a kustomization."""
    is_checked_in = directory.resolve().is_relative_to(controlplane.ROOT / "manifests")
    text = _kustomize_once(directory.resolve()) if is_checked_in else _kustomize(directory)
    return [manifest for manifest in fast_yaml.load_all(text) if manifest]


def _kustomize(directory: pathlib.Path) -> str:
    result = run("kustomize", str(directory))
    assert result.returncode == 0, result.stderr
    return result.stdout


_kustomize_once = functools.cache(_kustomize)
