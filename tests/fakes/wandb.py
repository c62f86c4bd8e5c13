"""The package wandb, as far as Hanse uses it. It keeps runs in memory, and resumes them by their id."""

from __future__ import annotations

import contextlib
import importlib.machinery
import types
from pathlib import Path
from typing import Any


class Artifact:
    def __init__(self, name: str, type: str) -> None:
        self.name = name
        self.files: dict[str, bytes] = {}

    def add_file(self, path: str) -> None:
        self.files[Path(path).name] = Path(path).read_bytes()


class Run:
    offline = False

    def __init__(self, url: str, options: dict[str, Any]) -> None:
        self.url, self.options = url, options
        self.summary: dict[str, float] = {}
        self.history: list[tuple[int, dict[str, float]]] = []
        self.artifacts: dict[str, Artifact] = {}

    def log(self, values: dict[str, float], step: int, commit: bool = False) -> None:
        if self.history and step <= self.history[-1][0]:  # wandb drops it, with a warning
            return
        self.history.append((step, values))
        self.summary |= values

    def log_artifact(self, artifact: Artifact) -> None:
        self.artifacts[artifact.name] = artifact

    def finish(self, exit_code: int) -> None:
        self.exit_code = exit_code


class Package(types.ModuleType):
    Artifact = Artifact

    class Error(Exception):
        pass

    def __init__(self, entities: set[str]) -> None:
        super().__init__("wandb")
        self.__spec__ = importlib.machinery.ModuleSpec("wandb", None, origin=__file__)
        self._entities = entities
        self.runs: dict[str, Run] = {}

    def init(self, entity: str, project: str, id: str, **options: Any) -> contextlib.nullcontext[Run]:
        if entity not in self._entities:
            raise self.Error("permission denied")
        url = f"https://wandb.example/{entity}/{project}/runs/{id}"
        return contextlib.nullcontext(self.runs.setdefault(url, Run(url, options)))
