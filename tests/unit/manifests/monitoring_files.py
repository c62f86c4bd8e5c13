"""Reads the alert rules and the dashboard, and runs promtool."""

from __future__ import annotations

import json
import pathlib
import subprocess
from typing import Any

from hanse.common.installed import bundled
from tests.fakes import fast_yaml
from tools import debian

MONITORING = bundled.MANIFESTS / "monitoring"


def rule_groups() -> dict[str, Any]:
    """The groups of rules, as Prometheus reads them."""
    groups: dict[str, Any] = fast_yaml.load((MONITORING / "rules.yaml").read_text())["spec"]
    return groups


def panel_expressions() -> dict[str, str]:
    """The expression of each query of the dashboard, by panel and letter, as Grafana would send it."""
    dashboard = json.loads((MONITORING / "dashboard.json").read_text())
    panels = [inner for panel in dashboard["panels"] for inner in (panel, *panel.get("panels", ()))]
    return {
        f"{panel['title']} {target['refId']}": target["expr"]
        .replace("$__rate_interval", "1m")
        .replace("$training", ".*")
        for panel in panels
        for target in panel.get("targets", ())
    }


def promtool(
    tmp_path: pathlib.Path, command: str, document: dict[str, Any]
) -> subprocess.CompletedProcess[str]:
    file = tmp_path / f"{command}.yaml"
    file.write_text(json.dumps(document))
    program = debian.program("promtool", "prometheus")
    return subprocess.run([program, command, "rules", file], capture_output=True, text=True)
