"""An app that brings its own package, and its training."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from tests.cluster.federation.trainings import NAMESPACE
from tests.process import federations

NAME = "packages"
TABLE = bytes(range(256)) * 8_000  # more than a ConfigMap holds

CHECK = f"""
import hashlib
import pathlib

import brought

assert brought.VERSION == "1.0"
table = pathlib.Path(__file__).with_name("table.bin")
assert hashlib.sha256(table.read_bytes()).hexdigest() == "{hashlib.sha256(TABLE).hexdigest()}"
"""

READ_ONLY = """
import os

assert os.statvfs(brought.__file__).f_flag & os.ST_RDONLY or "POD_NAME" not in os.environ
"""

STORE_IS_READ_ONLY = """
import os

assert os.statvfs("/var/lib/hanse/models/.packages").f_flag & os.ST_RDONLY
assert not os.statvfs("/var/lib/hanse/models").f_flag & os.ST_RDONLY
"""

PREDICTOR = """
def load(arrays):
    return lambda inputs: {"y": inputs["x"]}
"""


def write_app(directory: Path, clusters: int) -> None:
    """Write an app whose three parts fail unless they have the package and the file."""
    package = directory / "app" / "tiny"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "table.bin").write_bytes(TABLE)
    (package / "server_app.py").write_text(federations.SERVER_APP + CHECK + READ_ONLY + STORE_IS_READ_ONLY)
    (package / "client_app.py").write_text(federations.CLIENT_APP + CHECK + READ_ONLY)
    (package / "serve.py").write_text(CHECK + READ_ONLY + PREDICTOR)
    project = federations.PYPROJECT.replace('"flwr>=1.22", "numpy>=1.26"', '"brought"')
    tools = '[tool.hanse]\nfiles = ["tiny/table.bin"]\npredictor = "tiny.serve:load"\n'
    (package.parent / "pyproject.toml").write_text(project + tools)
    spec = {"app": {"source": {"path": "app"}}, "dataset": NAME, "clusters": {"minimum": clusters}}
    (directory / "training.yaml").write_text(yaml.safe_dump(resource("FederatedTraining", NAME, spec)))


def resource(kind: str, name: str, spec: Mapping[str, Any]) -> dict[str, Any]:
    metadata = {"name": name, "namespace": NAMESPACE}
    return {"apiVersion": federations.API, "kind": kind, "metadata": metadata, "spec": spec}
