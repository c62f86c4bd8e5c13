"""The generated alerts and the dashboard name metrics that exist, and each alert fires when it should."""

from __future__ import annotations

import json
import pathlib
import re

import pytest
import yaml

from edge_agent.agent.owner import owner_metrics
from federation.telemetry import metrics
from hanse.common.installed import bundled
from tests.fakes import fast_yaml
from tests.unit.manifests.monitoring_files import panel_expressions, promtool, rule_groups


@pytest.mark.machine  # promtool comes from a package of Debian
def test_all_expressions_parse_and_name_metrics_that_exist(tmp_path: pathlib.Path) -> None:
    metric_names = {metric.name for metric in metrics.ALL}
    alerts = [rule["expr"] for rule in rule_groups()["groups"][0]["rules"]]
    expressions = [*alerts, *panel_expressions().values()]
    assert {
        name for expression in expressions for name in re.findall(r"\bhanse_\w+", expression)
    } <= metric_names
    rules = [
        {"record": f"panel:number{number}", "expr": expression}
        for number, expression in enumerate(expressions)
    ]
    checked = promtool(tmp_path, "check", {"groups": [{"name": "all", "rules": rules}]})
    assert checked.returncode == 0, checked.stderr


def running(training: str, phase: str = "Running") -> tuple[str, str]:
    return f'hanse_training_phase{{training="{training}",phase="{phase}"}}', "1x600"


MEDIAN = 'hanse_round_median_seconds{training="a/b"}', "20x600"
LABELS = 'training="a/b",phase="Evaluate"'
BUDGET = 'hanse_edge_budget_epsilon{dataset="a"}', "3x600"
EDGE_RULES = (pathlib.Path(__file__).parents[3] / "manifests/edge-monitoring/rules.yaml").read_text()
RULES = {
    rule["alert"]: rule
    for spec in (rule_groups(), yaml.safe_load(EDGE_RULES)["spec"])
    for rule in spec["groups"][0]["rules"]
}
CLAIM = 'hanse_claim_size_bytes{team="a",claim="b"}', "1000x600"
DRIFT = 'hanse_cluster_drift{training="a/b",cluster="c"}', "1.9x600"
LOSS_AT_CLUSTER = f'hanse_cluster_model_loss{{{LABELS},cluster="c"}}'
BACKUP = '{namespace="hanse-system",cronjob="hanse-backup"}'
CASES = {
    "HanseClaimNearlyFull": (
        [('hanse_claim_free_bytes{team="a",claim="b"}', "99x600"), CLAIM],
        [('hanse_claim_free_bytes{team="a",claim="b"}', "101x600"), CLAIM],
    ),
    "HanseHasNoLeader": ([("hanse_leader", "0x600")], [("hanse_leader", "1x600")]),
    "HanseClusterDisconnected": (
        [('hanse_cluster_connected{cluster="c"}', "0x600")],
        [('hanse_cluster_connected{cluster="c"}', "0x5 1x5 0x5 1x600")],
    ),
    "HanseAuthorityExpires": (
        [('hanse_certificate_expiry_timestamp_seconds{identity="spiffe://a"}', "5100000x600")],
        [
            ('hanse_certificate_expiry_timestamp_seconds{identity="spiffe://a"}', "5300000x600"),
            ('hanse_certificate_expiry_timestamp_seconds{identity="spiffe://a/cluster/c"}', "600000x600"),
        ],
    ),
    "HanseCertificateExpires": (
        [('hanse_certificate_expiry_timestamp_seconds{identity="i"}', "90000x600")],
        [('hanse_certificate_expiry_timestamp_seconds{identity="i"}', "900000x600")],
    ),
    "HanseCallsDenied": (
        [('hanse_denials_total{reason="r"}', "0+10x600")],
        [('hanse_denials_total{reason="r"}', "0+1x600")],
    ),
    "HanseTrainingFailed": ([running("a/b", "Failed")], [running("a/b", "Completed")]),
    "HanseTrainingBlocked": (
        [('hanse_training_blocked{training="a/b",reason="StorageFull"}', "1x600")],
        [('hanse_training_blocked{training="a/b",reason="StorageFull"}', "_x237 1x363")],
    ),
    "HanseTrainingWaits": (
        [running("a/b", "Waiting")],
        [('hanse_training_phase{training="a/b",phase="Waiting"}', "1x30 _x600")],
    ),
    "HanseRoundStuck": (
        [running("a/b"), ('hanse_round{training="a/b"}', "7x600"), MEDIAN],
        [running("a/b"), ('hanse_round{training="a/b"}', "0+1x600"), MEDIAN],
    ),
    "HanseModelGotWorse": (
        [running("a/b"), (f"hanse_model_loss{{{LABELS}}}", "0.4x200 0.7x400")],
        [running("a/b"), (f"hanse_model_loss{{{LABELS}}}", "0.4x200 0.5x400")],
    ),
    "HanseClusterDrifts": (
        [running("a/b"), DRIFT, (LOSS_AT_CLUSTER, "0.4x200 0.7x400")],
        [running("a/b"), DRIFT, (LOSS_AT_CLUSTER, "0.7x200 0.4x400")],
    ),
    "HanseTrackerExportFails": (
        [('hanse_training_tracked{training="a/b"}', "1x100 0x500")],
        [('hanse_training_tracked{training="a/b"}', "1x230 0x370")],
    ),
    "HanseServiceDown": (
        [('hanse_service_replicas{model_service="a/b"}', "2x200 0x400")],
        [('hanse_service_replicas{model_service="a/b"}', "2x200 1x400")],
    ),
    "HanseServiceNotReady": (
        [('hanse_service_ready{model_service="a/b",reason="NoClusterServes"}', "0x600")],
        [
            ('hanse_service_ready{model_service="a/b",reason="WaitingForModel"}', "0x600"),
            ('hanse_service_ready{model_service="a/down",reason="PodsFail"}', "0x600"),
            ('hanse_service_replicas{model_service="a/down"}', "0x600"),
        ],
    ),
    "HanseServiceKeepsOlderVersion": (
        [('hanse_service_skipped_versions{model_service="a/b"}', "2x100 3x500")],
        [('hanse_service_skipped_versions{model_service="a/b"}', "2x230 3x20 0x350")],
    ),
    "HanseBackupFails": (
        [(f"kube_cronjob_created{BACKUP}", "0x600")],
        [
            (f"kube_cronjob_created{BACKUP}", "0x600"),
            (f"kube_cronjob_status_last_successful_time{BACKUP}", "7200x600"),
        ],
    ),
    "HanseApprovalWaits": (
        [("hanse_edge_approvals_waiting", "1x600")],
        [("hanse_edge_approvals_waiting", "1x200 0x400")],
    ),
    "HanseReplyStopped": (
        [("hanse_edge_replies_stopped_total", "0x235 1x365")],
        [("hanse_edge_replies_stopped_total", "0x100 1x135 0x365")],  # an earlier one, and a restart
    ),
    "HanseBudgetLow": (
        [BUDGET, ('hanse_edge_budget_left_epsilon{dataset="a"}', "0.5x600")],
        [BUDGET, ('hanse_edge_budget_left_epsilon{dataset="a"}', "1x600")],
    ),
    "HanseAuditLogNearlyFull": (
        [("hanse_edge_audit_log_fill_ratio", "0.9x600")],
        [("hanse_edge_audit_log_fill_ratio", "0.5x600")],
    ),
    "HanseAuditVolumeNearlyFull": (
        [("hanse_edge_gate_free_bytes", "1000000x600")],
        [("hanse_edge_gate_free_bytes", "900000000x600")],
    ),
}
"""For each alert, series with one value a minute for which it fires, and for which it is silent."""


@pytest.mark.parametrize("alert", RULES)
@pytest.mark.machine  # promtool comes from a package of Debian
def test_each_alert_fires_and_stays_silent(alert: str, tmp_path: pathlib.Path) -> None:
    """`promtool` runs its rule on series of ten hours."""
    group = {"name": "one", "rules": [RULES[alert]]}
    (tmp_path / "rules.yaml").write_text(json.dumps({"groups": [group]}))
    cases = []
    for fires, series in zip((True, False), CASES[alert], strict=True):
        input_series = [{"series": name, "values": values} for name, values in series]
        query = {"expr": f'count(ALERTS{{alertname="{alert}",alertstate="firing"}})', "eval_time": "4h"}
        samples = [{"labels": "{}", "value": 1}] if fires else []
        case = {
            "interval": "1m",
            "input_series": input_series,
            "promql_expr_test": [{**query, "exp_samples": samples}],
        }
        cases.append(case)
    tested = promtool(tmp_path, "test", {"rule_files": ["rules.yaml"], "tests": cases})
    assert tested.returncode == 0, tested.stdout + tested.stderr


def test_the_alerts_of_an_edge_name_its_metrics() -> None:
    assert set(re.findall(r"\bhanse_\w+", EDGE_RULES)) <= {metric.name for metric in owner_metrics.ALL}


@pytest.mark.parametrize("directory", ["monitoring", "edge-monitoring"])
def test_each_alert_links_its_runbook(directory: str) -> None:
    (group,) = fast_yaml.load((bundled.MANIFESTS / directory / "rules.yaml").read_text())["spec"]["groups"]
    for rule in group["rules"]:
        page, anchor = rule["annotations"]["runbook"].split("#")
        assert anchor == rule["alert"].lower()
        assert f"### {rule['alert']}\n" in (bundled.MANIFESTS.parent / page).read_text("utf-8")
