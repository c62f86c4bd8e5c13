"""How the faults of a simulation reach its caller."""

import dataclasses
from pathlib import Path

import pytest

from hanse.common.session.errors import Failed, Refused, SimulationFailed
from hanse.common.session.session import Session
from hanse.simulation import local_run
from hanse.simulation.local import checkpoints, engine, scenario
from tests.process import federations


@pytest.mark.parametrize(
    ("fault", "want_type", "want"),
    [
        (SimulationFailed("the coordinator ended"), Failed, "the coordinator ended"),
        (OSError(28, "No space left on device", "/x"), Refused, "/x: No space left on device"),
    ],
)
def test_a_fault_during_a_run_is_one_sentence(
    fault: Exception, want_type: type[Exception], want: str, tmp_path: Path
) -> None:
    """Failed: the run failed. Refused: the user has to correct something."""
    plan = scenario.read(federations.SimulationFiles(federations.honest(2)).write(tmp_path / "scenario"))
    simulation = local_run.LocalRun(Session(), plan, engine.Options(tmp_path / "results"))
    with pytest.raises(want_type) as raised, simulation.prepared(is_checked=True):
        raise fault
    assert str(raised.value) == want


def test_field_that_adds_no_noise_is_refused_unless_the_run_resumes(tmp_path: Path) -> None:
    plan = scenario.read(federations.SimulationFiles(federations.honest(2)).write(tmp_path / "scenario"))
    plan = scenario.with_settings(plan, ['spec.privacy.differentialPrivacy.noiseMultiplier="1.1"'])
    options = engine.Options(tmp_path / "results")
    refusal = pytest.raises(Refused, match=r"no noise would be added for .*\.noiseMultiplier")
    with refusal, local_run.LocalRun(Session(), plan, options).prepared():
        pytest.fail("the run was prepared")
    assert not options.results.exists()

    resumed = dataclasses.replace(options, resumed=checkpoints.Checkpoint.model_construct())
    local_run.LocalRun(Session(), plan, resumed).check_privacy_fields()
