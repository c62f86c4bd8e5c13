"""The file of `make dist-site`, and the records that an edge must keep through an upgrade."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import yaml

from federation.apps import bundle
from tests.fakes import guests, private_data, release_files, trainers
from tests.process import federations
from tests.process import machines as sites
from tools import site_archive


@pytest.fixture(scope="module")
def archive(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if dist := release_files.find():
        return dist.site_archive
    return site_archive.build(tmp_path_factory.mktemp("dist"))


def write_private_training(directory: Path, guest: guests.Guest) -> Path:
    """Write a training with a reviewed trainer. The guest gets its dataset and rule as /srv/visits.yaml."""
    example = sites.write_training(directory, rounds=1, client_app=trainers.CLIENT_APP, dataset="visits")
    initial = federations.INITIAL_ARRAYS.replace(', "bias": np.zeros(3, np.float32)', "")
    (example / "app" / "tiny" / "server_app.py").write_text(initial)
    manifest = example / "training.yaml"
    manifest.write_text(re.sub(rf"name: {federations.NAME}\b", "name: private", manifest.read_text()))
    guest.path("/srv/visits").mkdir()
    guest.path("/srv/visits/visits.csv").write_text(private_data.TABLE)
    dataset = federations.dataset(Path("/srv/visits"), {"table": "$(MOUNT_PATH)/visits.csv"})
    dataset["metadata"]["name"] = dataset["spec"]["name"] = "visits"
    dataset["spec"]["declare"]["examples"] = len(private_data.PERSONS)
    privacy = {"recordKey": "patient", "parts": 2, "replyTime": "WhenReady", "turnSeconds": 600}
    dataset["spec"]["privacy"] = privacy
    rule = trainers.RULE | {
        "datasets": ["visits"],
        "apps": {"digests": [bundle.pack(example / "app").digest]},
    }
    guest.path("/srv/visits.yaml").write_text(yaml.safe_dump_all([dataset, federations.policy([rule])]))
    return example


class Records(NamedTuple):
    approvals: list[dict[str, Any]]
    budgets: list[dict[str, Any]]
    audit_lines: list[str]


def read_records(run: Callable[[str], str], hanse: str = "hanse") -> Records:
    approvals, budgets, audited = (
        run(f"sudo {hanse} {words} -o json 2> /dev/null")
        for words in ("approve --decided", "datasets budget", "audit show")
    )
    return Records(json.loads(approvals), json.loads(budgets), audited.splitlines())


def check_records(run: Callable[[str], str], before: Records) -> None:
    """An upgrade keeps an approval and a charged budget, and continues the audit log."""
    assert len(before.approvals) == 1 and float(before.budgets[0]["spentEpsilon"]) > 0
    after = read_records(run)
    for earlier, later in zip(
        before.approvals + before.budgets, after.approvals + after.budgets, strict=True
    ):
        facts = {name: value for name, value in earlier.items() if name != "meaning"}  # that one is prose
        assert facts == {name: later[name] for name in facts}
    count = len(before.audit_lines)
    assert after.audit_lines[:count] == before.audit_lines and len(after.audit_lines) > count > 0
    run("sudo hanse audit verify")
