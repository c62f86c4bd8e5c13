"""Reading the status of a training, whichever release has written it."""

import json
import pickle
from typing import Any

import pytest
from pydantic import ValidationError

from federation.api import training
from federation.api.statuses import reasons
from tests.fakes import foreign_statuses


@pytest.mark.parametrize("stored", [foreign_statuses.NEWER, foreign_statuses.SPARSE, {}])
def test_nothing_is_lost_or_added(stored: dict[str, Any]) -> None:
    assert training.read_status(stored).stored() == stored


def test_an_unknown_word_is_its_text_and_no_member() -> None:
    phase = training.read_status(foreign_statuses.NEWER).phase
    assert f"{phase}" == "Archived"
    assert phase not in list(reasons.TrainingPhase)
    assert training.read_status({"phase": "Running"}).phase is reasons.TrainingPhase.RUNNING


def test_a_value_of_another_type_counts_as_absent() -> None:
    status = training.read_status(foreign_statuses.DAMAGED)
    assert (status.phase, status.started_at, status.round, status.model) == (None, None, None, None)
    assert [(entry.name, entry.state, entry.bytes_up) for entry in status.clusters] == [("zurich", "", None)]


@pytest.mark.parametrize("stored", [None, "Running", [1], 3])
def test_a_status_that_is_no_object_is_empty(stored: object) -> None:
    assert training.read_status(stored).stored() == {}


@pytest.mark.parametrize(
    "stored",
    [
        {"phase": "Archived"},
        {"carbon": 1},
        {"clusters": [{"name": "zurich"}]},
        {"clusters": [{"name": "Zurich_1", "state": "Ready"}]},
    ],
)
def test_json_is_checked_against_the_declared_rules(stored: dict[str, Any]) -> None:
    """Other tests check with this that an API server would accept what the hub writes."""
    with pytest.raises(ValidationError):
        training.FederatedTrainingStatus.model_validate_json(json.dumps(stored))


def test_a_status_with_unknown_words_can_be_pickled() -> None:
    """A `hanse.Run` has one, and notebooks pass runs to other processes."""
    status = training.read_status(foreign_statuses.NEWER)
    assert pickle.loads(pickle.dumps(status)).stored() == foreign_statuses.NEWER
