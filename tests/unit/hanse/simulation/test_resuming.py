"""Which run a simulation resumes, and when it refuses to."""

import errno
import os
import shlex
from pathlib import Path

import pytest

from hanse.common.session.errors import SimulationError
from hanse.results import outcomes
from hanse.simulation import resuming
from hanse.simulation.local import checkpoints, scenario
from tests.fakes import unfinished_runs
from tests.fakes.unfinished_runs import DATA, unfinished

study = unfinished_runs.study


def check(*settings: str) -> None:
    run, checkpoint = resuming.find(None)
    plan = scenario.with_settings(scenario.read(Path("mine")), settings)
    resuming.check_inputs(plan, run, checkpoint, checkpoint.request)


def test_the_latest_run_is_meant_unless_another_is_named() -> None:
    older, newer = unfinished("older"), unfinished("newer")
    os.utime(older.directory, (1, 1))

    for place in (None, Path("mine"), Path("mine/training.yaml"), Path("tiny")):
        assert resuming.find(place)[1] == newer
    for place in (Path("older"), Path("hanse-runs/older")):
        assert resuming.find(place)[1] == older
    with pytest.raises(SimulationError, match="no unfinished run of yours"):
        resuming.find(Path("yours"))


def test_a_moved_study_is_resumed_with_its_own_manifests(study: Path) -> None:
    unfinished("run")
    moved = study.rename(study.with_name("moved"))

    run, checkpoint = resuming.find(None)

    assert checkpoint.federation(run) == moved / "mine"


def test_a_damaged_journal_leads_to_a_restore_or_to_the_model() -> None:
    journal = Path("state/coordinator/state/aggregators/lab/tiny/work/journal")
    journal.mkdir(parents=True)
    (journal / "journal.sqlite").write_text("no database" * 100)
    unfinished("run").save(Path("state"), keeps_state=False)

    with pytest.raises(SimulationError, match=r"journal is damaged.*restore that.*spec\.model\.from"):
        check()


def test_results_of_another_machine_lead_to_their_model() -> None:
    unfinished("run").remove()

    with pytest.raises(SimulationError, match=r"its checkpoint is not among.*spec\.model\.from"):
        resuming.find(Path("run"))


@pytest.mark.parametrize(
    ("file", "name"),
    [
        ("mine/app/tiny/client_app.py", "tiny/client_app.py of the app"),
        (f"{DATA}/rows.csv", "the data of edge-2"),
        (f"{DATA}/more.csv", "the data of edge-2"),
    ],
)
def test_a_changed_file_is_named_with_a_command_for_a_new_run(file: str, name: str, study: Path) -> None:
    unfinished("run")
    Path(file).write_text("age\n42\n")

    with pytest.raises(SimulationError, match=f"because {name} changed") as refusal:
        check()

    *_, directory, _, setting = shlex.split(str(refusal.value).partition("from its model: ")[2])
    first = scenario.with_settings(scenario.read(Path(directory)), [setting]).training.spec.model.first
    assert first is not None
    assert first.url == (study / "hanse-runs/run" / outcomes.MODEL_FILE).as_uri()


def test_a_changed_setting_is_named() -> None:
    unfinished("run")

    with pytest.raises(SimulationError, match=r"because spec\.app\.runConfig\.rounds changed"):
        check("spec.app.runConfig.rounds=9")


def test_what_does_not_affect_the_model_may_change() -> None:
    unfinished("run")
    os.utime(f"{DATA}/rows.csv", (1, 1))
    Path(DATA, ".DS_Store").touch()

    check("spec.round.deadlineSeconds=7200", "spec.server.onDivergence=RestartRound")


def test_the_earlier_checkpoint_outlasts_a_failed_replacement(monkeypatch: pytest.MonkeyPatch) -> None:
    earlier = unfinished("run")
    later, target, rename = earlier.model_copy(update={"round": 9}), earlier.directory, os.rename

    def failing_disk(source: Path, destination: Path) -> None:
        if Path(destination) == target:
            raise OSError(errno.EIO, "Input/output error")
        rename(source, destination)

    for _ in range(2):
        with monkeypatch.context() as patch:
            patch.setattr(os, "rename", failing_disk)
            with pytest.raises(OSError):
                later.save(Path("no-state"), keeps_state=False)
        assert resuming.find(None)[1] == earlier

    later.save(Path("no-state"), keeps_state=False)
    assert checkpoints.listed() == [later]
    assert list(target.parent.iterdir()) == [target]
