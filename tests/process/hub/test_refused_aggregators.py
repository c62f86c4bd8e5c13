"""An aggregator that the hub will not have: real processes, and a hub that changes its mind."""

from __future__ import annotations

from pathlib import Path

import pytest

from federation.wire import denials
from tests.conformance import hanse_host
from tests.fakes import hub, waiting
from tests.process import counting, federations

pytestmark = [pytest.mark.process]

DENIALS: dict[denials.Reason, dict[str, object]] = {
    denials.Reason.UNKNOWN_TRAINING: {"training": "conformance/case"},
    denials.Reason.UNSUPPORTED_PROTOCOL: {
        "their_oldest": 1, "their_newest": 1, "our_oldest": 2, "our_newest": 3,
    },
    denials.Reason.REVOKED: {"identity": "the aggregator of an earlier conformance/case"},
}  # fmt: skip


@pytest.mark.parametrize("reason", DENIALS)
async def test_an_aggregator_that_is_refused_costs_nothing_that_was_trained(
    reason: denials.Reason, tmp_path: Path
) -> None:
    """It ends without a final report of the training. Another aggregator continues from the journal."""
    signals, log = tmp_path / "signals", tmp_path / "run" / "logs" / "aggregator.log"
    signals.mkdir()
    gate = signals / "b.train-2"
    gate.touch()

    async def refuse(the_hub: hub.AggregatorsHub) -> None:
        await the_hub.until(lambda report: report.round >= 2)
        the_hub.refuse(reason, **DENIALS[reason])
        await waiting.until_async(lambda: "the hub refuses this aggregator" in log.read_text())
        gate.unlink()

    directory = federations.SimulationFiles(federations.honest(1), client_app=counting.CLIENT_APP)
    await hanse_host.run(
        directory.write(tmp_path / "federation") / "app",
        [{"name": "a"}, {"name": "b"}],
        {"rounds": 3, "signals": str(signals)},
        tmp_path / "run",
        spec={"clusters": {"minimum": 2}},
        disturb=refuse,
    )
    assert log.read_text().count("the hub refuses this aggregator") == 1
    assert "server app runs again, the journal answers" in log.read_text()
    assert (tmp_path / "run" / "models" / hanse_host.NAMESPACE / hanse_host.NAME / "3").is_dir()
