"""A store that is unreachable for a while costs no model, however the training ends."""

from __future__ import annotations

import zipfile
from pathlib import Path

import numpy as np
import pytest
from flwr.app import ArrayRecord

from coordinator.aggregator import config, final_report, progress_collector
from coordinator.aggregator.serverapp import model_saving
from coordinator.models import model_store
from federation.api import training
from federation.apps import written_files

SPEC = {"app": {"source": {"path": "app"}}, "dataset": "heart"}


def configure(directory: Path) -> config.AggregatorConfig:
    return config.AggregatorConfig(
        namespace="cardiology",
        name="hospitals",
        uid="u1",
        spec=SPEC,
        hub_address="127.0.0.1:1",
        hub_server_name="coordinator.hanse.local",
        credential_directory=directory / "credentials",
        trust_domain="hanse.local",
        work_directory=directory,
        model_store=(directory / "models").as_uri(),
    )


def store_after(failures: int, reason: str, directory: Path) -> final_report.Finished:
    """Store a model where the first attempts fail, because a file has the place of a directory."""
    in_the_way = directory / "models"
    in_the_way.touch()
    settings = configure(directory)
    progress, obstacles = progress_collector.Collector(), list[str]()

    def changed() -> None:
        if reason := progress.report().reason:
            obstacles.append(reason)
            if len(obstacles) == failures:
                in_the_way.unlink()

    spec = training.FederatedTrainingSpec.model_validate(SPEC)
    saver = model_saving.ModelSaver(settings, spec, progress, changed, models_in_use=lambda: None)
    ended = final_report.build(reason, "It has ended.")
    return saver.store(ended, ArrayRecord([np.ones(2)]), 5, model_saving.Origin({}))


@pytest.mark.parametrize(("model", "count"), [({}, 5), ({"keepRounds": 3}, 3)])
def test_only_keep_rounds_deletes_the_models_of_earlier_trainings(
    tmp_path: Path, model: dict, count: int
) -> None:
    spec = training.FederatedTrainingSpec.model_validate(SPEC | {"model": model})
    for number in range(1, 6):
        settings = configure(tmp_path).model_copy(update={"uid": f"u{number}"})
        saver = model_saving.ModelSaver(
            settings, spec, progress_collector.Collector(), lambda: None, models_in_use=frozenset
        )
        ended = final_report.build("AllRoundsDone", "It has ended.")
        saver.store(ended, ArrayRecord([np.full(2, number)]), number, model_saving.Origin({}))
    assert len(list(tmp_path.rglob(model_store.MODEL))) == count


@pytest.fixture(autouse=True)
def _without_delays(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(model_saving, "LONGEST_RETRY_SECONDS", 0.0)


@pytest.mark.parametrize(
    ("reason", "failures"), [("AllRoundsDone", 12), ("StopRequested", 12), ("QuorumLost", 5)]
)
def test_the_store_is_waited_for(tmp_path: Path, reason: str, failures: int) -> None:
    finished = store_after(failures, reason, tmp_path)
    assert (finished.reason, finished.model_round) == (reason, 5)
    assert (tmp_path / "models/cardiology/hospitals/5" / model_store.MODEL).is_file()


@pytest.mark.parametrize(("reason", "failures"), [("QuorumLost", 6), ("SuspendRequested", 1)])
def test_a_training_that_can_continue_ends_without_its_model(
    tmp_path: Path, reason: str, failures: int
) -> None:
    finished = store_after(failures, reason, tmp_path)
    assert (finished.reason, finished.model_uri) == (reason, "")
    assert finished.render().endswith("The journal keeps the finished rounds.")


@pytest.mark.parametrize("count", [written_files.MAXIMUM_FILES, written_files.MAXIMUM_FILES + 1])
def test_files_above_the_limit_are_kept_and_the_training_has_not_completed(
    tmp_path: Path, count: int
) -> None:
    (tmp_path / "app").mkdir()
    (tmp_path / "app/largest.pt").write_bytes(b"weights")
    for number in range(count - 1):
        (tmp_path / f"app/{number}.csv").touch()
    settings = configure(tmp_path).model_copy(update={"stores_files": True})
    spec = training.FederatedTrainingSpec.model_validate(SPEC)
    saver = model_saving.ModelSaver(settings, spec, progress_collector.Collector(), lambda: None, frozenset)

    ended = final_report.build("AllRoundsDone", "It has ended.")
    ended = saver.store(ended, ArrayRecord([np.ones(2)]), 5, model_saving.Origin({}))

    is_above = count > written_files.MAXIMUM_FILES
    assert (ended.succeeded, ended.reason) == (
        not is_above,
        "FilesNotStored" if is_above else "AllRoundsDone",
    )
    archive = "surplus-files.zip" if is_above else "files.zip"
    assert (archive in ended.cause) == is_above
    with zipfile.ZipFile(Path(ended.model_uri.removeprefix("file://"), archive)) as files:
        assert files.read("largest.pt") == b"weights"
