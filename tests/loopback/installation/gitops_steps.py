"""The example repository for GitOps tools, and changes to its trainings."""

from __future__ import annotations

import pathlib

from coordinator.aggregator import final_report
from coordinator.operator.aggregators import aggregator_workloads
from tests.fakes import kubelet, kubernetes_hub

EXAMPLES = pathlib.Path(__file__).parents[3] / "manifests" / "gitops"


def change(file: pathlib.Path, old: str, new: str) -> None:
    text = file.read_text()
    assert old in text
    file.write_text(text.replace(old, new))


async def complete(scene: kubernetes_hub.Scene, node: kubelet.Kubelet, uid: str, round_: int) -> None:
    """The aggregator's pod ends with a stored model."""
    name = aggregator_workloads.workload_name(uid)
    await node.run(name)
    done = final_report.Finished(
        succeeded=True,
        reason="AllRoundsDone",
        cause="All rounds are done.",
        model_uri=f"pvc://m/{round_}",
        model_sha256="5b" * 32,
        model_round=round_,
    )
    await node.end(name, 0, message=final_report.write(done))
    await kubernetes_hub.phase(scene, "Completed")
