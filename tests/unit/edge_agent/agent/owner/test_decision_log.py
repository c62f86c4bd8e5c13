"""The agent's lines in the audit log."""

from edge_agent.agent.owner import decision_log
from edge_agent.audit import writer
from edge_agent.policy import decision
from federation.api.statuses import reasons
from federation.audit import events, files
from federation.wire.messages import assignments, served_models


def test_each_change_is_written_once_even_if_the_log_failed_meanwhile(tmp_path):
    training = assignments.Assignment("uid", "lab", "study", "heart", "sha256:" + "0" * 64)
    services = [(served_models.ServedModel("lab", "risk", "study", "3", "heart"), decision.Allowed("all"))]
    refused = decision.Refused(reasons.ClusterReason.POLICY_DENIED, "none", "not today")
    log = decision_log.DecisionLog(writer.AuditLog(tmp_path, "zurich"))
    (tmp_path / "audit").touch()  # no directory can be made
    log.record([(training, decision.Allowed("all"))])
    log.record([(training, refused)])
    (tmp_path / "audit").unlink()
    log.record([(training, refused)], services)
    log.record([(training, refused)], services)
    messages = [
        events.from_line(line).event.message for line in files.lines(files.segments(tmp_path / "audit"))
    ]
    assert messages == ["may send anything", "not today", "its model may answer requests"]
