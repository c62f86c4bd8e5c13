"""Flower scripts for Hanse to adopt."""

from pathlib import Path

from federation.apps import config
from hanse.apps.partitions import schemes
from hanse.common.session.reporter import Reporter
from hanse.projects.scaffolding import projects
from hanse.simulation.local import scenario

SERVER = "import flwr as fl\nfl.server.start_server()\n"
CLIENT = "from flwr.client import start_client as run\nrun(client=None)\n"


class Notes(Reporter):
    text = ""

    def note(self, text: str) -> None:
        self.text += f"{text}\n"


def create(place: Path, files: dict[str, str | bytes]) -> tuple[config.AppConfig, scenario.Scenario, str]:
    for name, content in files.items():
        (place / "code" / name).parent.mkdir(parents=True, exist_ok=True)
        (place / "code" / name).write_bytes(content.encode() if isinstance(content, str) else content)
    notes = Notes()
    projects.create(place / "mine", place / "code", None, None, schemes.Scheme(), reporter=notes)
    return config.load(place / "mine/app"), scenario.read(place / "mine"), notes.text
