"""Keeps what the owner of a simulated edge has decided, and the code that they have reviewed, for later runs.

RUNS/.decisions/NAMESPACE.NAME/EDGE/verdicts.json  DIGEST.fab
"""

from __future__ import annotations

import contextlib
import dataclasses
import json
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from edge_agent.agent.owner import owner_report
from federation.api.owner_rules import approvals
from federation.system import durable
from hanse.common.session.errors import Refused
from hanse.results import earlier_runs

_VERDICTS = "verdicts.json"


@dataclasses.dataclass(frozen=True)
class Decisions:
    directory: Path

    @classmethod
    def of(cls, run: Path, training: str, edge: str) -> Decisions:
        return cls(run.resolve().parent / earlier_runs.DECISIONS / training.replace("/", ".") / edge)

    def locate_app(self, digest: str) -> Path:
        return owner_report.app_file(self.directory, digest)

    def save(self, policies: Sequence[Mapping[str, Any]], apps: Path) -> None:
        """apps: the agent's copies, which are removed with the run. Raises: OSError."""
        texts = {
            policy["metadata"]["name"]: text
            for policy in policies
            if (text := (policy["metadata"].get("annotations") or {}).get(approvals.ANNOTATION))
        }
        self.directory.mkdir(parents=True, exist_ok=True)
        for verdict in (verdict for text in texts.values() for verdict in approvals.verdicts_in(text)):
            digest = verdict.terms.app_digest
            if digest and not self.locate_app(digest).exists():
                with (
                    contextlib.suppress(FileNotFoundError),
                    durable.replacing(self.locate_app(digest)) as copy,
                ):
                    shutil.copyfile(owner_report.app_file(apps, digest), copy)
        durable.replace(self.directory / _VERDICTS, json.dumps(texts).encode())

    def read(self) -> dict[str, str]:
        """Return the annotation with the verdicts, by policy. Raises: Refused, OSError."""
        try:
            return dict(json.loads((self.directory / _VERDICTS).read_bytes()))
        except FileNotFoundError:
            return {}
        except (TypeError, ValueError) as error:
            raise Refused(f"the earlier decisions are damaged; delete {self.directory}") from error
