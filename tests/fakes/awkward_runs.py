"""Runs that strain the layout of `hanse ui`: failed, waiting, and with the longest names."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from federation.api.statuses import ending_words, failure_text
from hanse.results import live_status, outcomes
from tests.fakes import histories

LONG_NAME = "universitaetsklinikumschleswigholsteincampusluebeckkardiologie1"
SITES = ("bonn", "kiel", LONG_NAME, "ulm")
ERROR = f"FileNotFoundError: /data/{LONG_NAME * 3}.csv"
CODE = "rows = read_table(directory / name)"


def write(parent: Path) -> dict[str, Path]:
    """Write three runs, and return their directories by phase."""
    traceback = ['  File "ward/task.py", line 9, in load', f"    {CODE}", ERROR]
    failed = {
        "state": "Failed",
        "reason": "ClientAppFailed",
        "message": failure_text.message(ERROR, traceback),
    }
    waiting = {
        "state": "Waiting",
        "reason": "ApprovalNeeded",
        "message": f"Its owner must approve sha256:{histories.SHA256}.",
    }
    sentences = {
        "Failed": f"The ClientApp failed; correct it, then {ending_words.restart_on_hub('lab/ward')}.",
        "Waiting": f"1 of 4 needed clusters take part; waiting for {', '.join(SITES[:3])}.",
        "Completed": "All 10 rounds are done.",
    }
    members: dict[str, list[dict[str, Any]]] = {
        "Failed": [failed] * 3 + [{"state": "Selected"}],
        "Waiting": [waiting] * 3 + [{"state": "Ready"}],
        "Completed": [{"state": "Completed", "examples": 1_234_567}] * 4,
    }
    runs = {phase: parent / f"{LONG_NAME}-20261222-10000{number}" for number, phase in enumerate(members)}
    for number, (phase, run) in enumerate(runs.items()):
        entries = [{"name": name, **member} for name, member in zip(SITES, members[phase], strict=True)]
        document = histories.status(run, phase=phase, members=entries)
        document["training"]["metadata"] |= {"namespace": LONG_NAME, "name": LONG_NAME}
        document["training"]["spec"]["app"]["runConfig"][LONG_NAME] = f"sha256:{str(number) * 64}"
        document["clusters"][0]["metadata"]["name"] = LONG_NAME
        document["clusters"][0]["status"] |= {
            "conditions": [{"type": "Connected", "status": "False", "message": f"Ask {LONG_NAME}."}],
            "datasets": [{"name": LONG_NAME, "examples": 1_234_567}],
            "trainings": [{"namespace": LONG_NAME, "name": LONG_NAME}],
        }
        if phase == "Completed":
            document["training"]["status"] |= {
                "round": {"current": 10, "total": 10},
                "metrics": [{"round": 10, "phase": "Evaluate", "values": {LONG_NAME: "0.5"}}],
                "model": {"uri": "file:///models/1", "sha256": histories.SHA256, "round": 10},
            }
            (run / outcomes.MODEL_FILE).write_bytes(b"the model")
            histories.append(run, list(histories.rounds(10, SITES, late=LONG_NAME)))
        (run / live_status.FILE).write_text(json.dumps(document))
        (run / outcomes.REPORT_FILE).write_text(json.dumps({"state": phase, "message": sentences[phase]}))
        (run / outcomes.LOGS).mkdir()
        (run / outcomes.LOGS / f"{LONG_NAME}.client.log").write_text(ERROR)
    return runs
