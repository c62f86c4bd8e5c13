"""The audit log fills the disk of a machine's agent, and its owner takes the advised step."""

from __future__ import annotations

import contextlib
import re
import shutil
from pathlib import Path

import pytest

from edge_agent.audit import writer
from federation.audit import events, files
from tests.fakes import disks
from tests.process import federations
from tests.process import machines as sites

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine]

LONG = events.Event(events.Kind.REFUSED, "lab/flood", details={str(key): "x" * 300 for key in range(16)})


def read_lines(directory: Path) -> list[bytes]:
    return b"".join(path.read_bytes() for path in files.segments(directory)).splitlines()


@pytest.mark.promise("The audit log keeps every line until its owner has archived it")
def test_a_training_continues_after_a_full_log_is_archived(tmp_path_factory: pytest.TempPathFactory) -> None:
    place = tmp_path_factory.mktemp("m")
    (place / "data").mkdir()
    scenario, archive = sites.write_training(place / "scenario"), place / "archive"
    with disks.mounted(place, 8) as small, sites.federation(place, scenario) as (hub, site):
        site.directory.symlink_to(small.path)
        site.join(hub.invitation())
        site.declare("data", federations.dataset(place / "data", {}))
        site.declare("rules", federations.policy([{"name": "none", "effect": "Deny"}]))
        site.until(lambda: hub.entry().get("reason") == "PolicyDenied")
        live = site.at.audit
        log = writer.AuditLog(live.parent, "edge-1", segment_bytes=2**18)
        with contextlib.suppress(writer.AuditError):
            while shutil.disk_usage(small.path).free > 2**18:
                log.append(LONG, synced=False)
        site.declare("rules", federations.policy([federations.allow_all()]))
        site.until(lambda: hub.entry().get("reason") == "StorageFull")
        (advice,) = re.findall(r"`hanse (audit \w+) DIR`", hub.entry()["message"])
        small.fill()
        before = read_lines(live)

        assert site.document(*advice.split(), str(archive))["removedBytes"] > 2**22
        assert read_lines(archive)[: len(before)] == before
        site.until(lambda: hub.status()["phase"] == "Completed")

        site.document("gate", "replace-keys", "--only", "audit")
        site.hanse("audit", "verify")
        head = site.document("audit", "archive", str(archive))["head"]
        site.hanse("audit", "verify", "--head", head)
        (report,) = site.document("audit", "verify", str(archive))["logs"]
        assert (report["firstLine"], report["head"], report["findings"]) == (1, head, [])

        # Nothing is removed for an archive that has lost lines, or from a log that has.
        for _ in range(150):
            log.append(LONG)
        kept = files.segments(live)
        files.segments(archive)[0].unlink()
        assert "is damaged" in site.hanse("audit", "archive", str(archive), status=1)
        kept.pop(1).unlink()
        assert "were removed" in site.hanse("audit", "archive", str(place / "other"), status=1)
        assert "gate's own files" in site.hanse("audit", "archive", str(live), status=2)
        assert files.segments(live) == kept
