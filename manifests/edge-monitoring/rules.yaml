apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: hanse-agent
  namespace: hanse
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
spec:
  groups:
    - name: hanse-edge
      rules:
        - alert: HanseApprovalWaits
          expr: hanse_edge_approvals_waiting > 0
          for: 5m
          labels: {severity: info}
          annotations:
            summary: "A training waits for an approval in the policy {{ $labels.policy }}; see `hanse approve`."
            runbook: docs/reference/details/alerts.md#hanseapprovalwaits
        - alert: HanseReplyStopped
          expr: increase(hanse_edge_replies_stopped_total[15m]) > 0
          for: 0m
          labels: {severity: warning}
          annotations:
            summary: "The gate stopped a reply from {{ $labels.dataset }}; see `hanse audit show --event Stopped`."
            runbook: docs/reference/details/alerts.md#hansereplystopped
        - alert: HanseBudgetLow
          expr: hanse_edge_budget_left_epsilon < 0.2 * hanse_edge_budget_epsilon
          for: 5m
          labels: {severity: info}
          annotations:
            summary: "Less than a fifth of the privacy budget of {{ $labels.dataset }} is left."
            runbook: docs/reference/details/alerts.md#hansebudgetlow
        - alert: HanseAuditLogNearlyFull
          expr: hanse_edge_audit_log_fill_ratio >= 0.8
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "The audit log is filling its volume, and then nothing leaves the edge. Run `hanse audit archive DIR`."
            runbook: docs/reference/details/alerts.md#hanseauditlognearlyfull
        - alert: HanseAuditVolumeNearlyFull
          expr: hanse_edge_gate_free_bytes < 64 * 1024 * 1024
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "The volume of the audit log is nearly full. When it is full, nothing leaves the edge."
            runbook: docs/reference/details/alerts.md#hanseauditvolumenearlyfull
