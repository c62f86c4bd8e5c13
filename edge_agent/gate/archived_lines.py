"""Removes the lines of the audit log that the owner has archived, for `hanse audit archive`.

    python -m edge_agent.gate.archived_lines CONFIG LINE FINGERPRINT

It prints one JSON object: `removedBytes`, or under `refused` why it could not remove them.
"""

from __future__ import annotations

import json
import pathlib
import sys

from edge_agent.audit import writer
from edge_agent.gate import config as configs
from federation.audit import events

if __name__ == "__main__":
    answer: dict[str, object]
    try:
        settings = configs.GateConfig.model_validate_json(pathlib.Path(sys.argv[1]).read_bytes())
        log = writer.AuditLog(settings.state_directory, settings.cluster)
        answer = {"removedBytes": log.remove_archived(events.Position(int(sys.argv[2]), sys.argv[3]))}
    except (OSError, writer.AuditError) as error:
        answer = {"refused": str(error)}
    json.dump(answer, sys.stdout)
