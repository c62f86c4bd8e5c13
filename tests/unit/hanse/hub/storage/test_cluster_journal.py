"""Reads a training's journal on a hub."""

from __future__ import annotations

import pytest

from hanse.common.session.errors import Failed, Refused
from hanse.hub.storage import cluster_journal
from tests.fakes import specs


@pytest.mark.parametrize(
    ("model", "claim"),
    [
        ({}, "hanse-models"),
        ({"store": "pvc://own/models"}, "own"),
        ({"store": "s3://models/heart"}, "hanse-models"),
    ],
)
def test_a_journal_is_on_the_claim_of_the_models(model: dict[str, str], claim: str) -> None:
    """With models in an object store, it is on the namespace's own claim."""
    spec = specs.spec(**({"model": model} if model else {})).model_dump(
        mode="json", by_alias=True, exclude_none=True
    )
    assert cluster_journal.journal_claim({"spec": spec}, "hanse-models") == claim


def test_what_could_not_be_looked_at_is_not_damaged() -> None:
    """A pod that does not start ends other commands with 1, which here says that the journal is damaged."""
    with (
        pytest.raises(Refused, match="does not run"),
        cluster_journal.only_damage_is_failure(),
    ):
        raise Failed("Pod x does not run")
