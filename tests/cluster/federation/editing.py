"""A project that a data scientist edits and applies again. The lab's tests and a benchmark use it."""

from __future__ import annotations

import dataclasses
import subprocess
import sys
from pathlib import Path

import yaml

from tests.process import federations

_CLIENT_APP = """
import time

from flwr.app import Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


@app.train()
def train(message, context):
    number = message.content["config"]["server-round"]
    {edit}
    metrics = MetricRecord({{"num-examples": 10}})
    return Message(RecordDict({{"arrays": message.content["arrays"], "metrics": metrics}}), reply_to=message)
"""


def client_app(edit: str) -> str:
    """Return a ClientApp that runs this line in each round."""
    return _CLIENT_APP.format(edit=edit)


@dataclasses.dataclass(frozen=True)
class Project:
    """A training with the name of its dataset."""

    directory: Path
    kubeconfig: Path
    namespace: str
    name: str

    def create(self, clusters: int) -> None:
        package = self.directory / "app" / "tiny"
        package.mkdir(parents=True)
        (package / "__init__.py").touch()
        (package / "server_app.py").write_text(federations.SERVER_APP)
        (package.parent / "pyproject.toml").write_text(federations.PYPROJECT)
        app = {"source": {"path": "app"}, "runConfig": {"rounds": 2, "fraction-evaluate": 0.0}}
        training = {
            "apiVersion": federations.API,
            "kind": "FederatedTraining",
            "metadata": {"name": self.name, "namespace": self.namespace},
            "spec": {"app": app, "dataset": self.name, "clusters": {"minimum": clusters}},
        }
        (self.directory / "training.yaml").write_text(yaml.safe_dump(training))
        self.edit("pass")

    def edit(self, line: str) -> None:
        (self.directory / "app" / "tiny" / "client_app.py").write_text(client_app(line))

    def hanse(self, *words: str, code: int = 0) -> str:
        """Run a command without a terminal, and return all that it has printed."""
        command = [sys.executable, "-m", "hanse.cli.main", *words, "--kubeconfig", str(self.kubeconfig)]
        done = subprocess.run(
            command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        assert done.returncode == code, done.stdout
        return done.stdout

    def apply(self, *options: str, code: int = 0) -> str:
        return self.hanse("apply", str(self.directory), "--timeout", "5m", *options, code=code)
