"""The type of a model's card, for all code that writes or reads card.json.

At run time a card is the dictionary of that file. Predictors and notebooks read it as one, and a card of a
later version keeps the keys that this one does not know. A card of an earlier version lacks some keys.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, NotRequired, TypedDict, cast


class RoundMetrics(TypedDict):
    """Holds the metrics of one phase of a round. A value that is not finite is None.

    coverage: see `figure_coverage`.
    """

    round: int
    phase: str
    values: Mapping[str, float | None]
    coverage: NotRequired[Mapping[str, Any]]


class Member(TypedDict, total=False):
    """Says in how many rounds a cluster's update has counted, and which were the first and the last."""

    first_round: int
    last_round: int
    rounds: int


class Protection(TypedDict, total=False):
    masks: bool
    noise_at: Sequence[str]


class Parent(TypedDict, total=False):
    """Names the model with which a training started: by its training and round, or by its url."""

    training: str
    round: int | None
    url: str
    sha256: str


class KeptRound(TypedDict, total=False):
    """Says which round's model was stored, and why.

    rounds: how many the training had. metric, mode: those of spec.model.keep. value: that round's metric.
    """

    round: int
    rounds: int
    why: str
    metric: str
    mode: str
    value: float


class DataChange(TypedDict):
    """Names a cluster whose owner changed its data, and the first round that had the change."""

    cluster: str
    round: int


class StateLoss(TypedDict):
    """Names the part of a cluster's state that was out of step in a round. kind: Lost, Older or Later."""

    cluster: str
    round: int
    part: str
    kind: str


class Card(TypedDict, total=False):
    """Says where a model comes from.

    arrays: see `model_files.describe`. array_names: their order in the app, which JSON objects do not keep.
    members: each cluster that the ServerApp has seen in its list of nodes.
    files: the files that the ServerApp wrote, with their sizes. They are beside the card in one archive.
    uid: the training's uid, which distinguishes trainings with the same name.
    configuration: what the run consisted of, see coordinator/models/run_record.py.
    parent: empty if the training started with the app's own model.
    kept_metrics: that round's metrics by phase, as in rounds.jsonl: with lists and each cluster's evaluation.
    metrics_left_out: a sentence about metrics that the history lacks.
    data_use: the task, columns and files, if the app names them; see federation/models/data_use.py.
    packages: the versions in the app's lock, by name; empty if it has none.
    base_models: the commit of each pretrained model in that lock, by its name.
    gate_notices: by cluster, what its gate has done in any round, as words of `api.release.Notice`.
    protection: `masks`: the hub could read only sums of updates. `noise_at`: the clusters that added noise
        for a private dataset.
    reset_variables: by cluster, the module variables of the ClientApp that a restart of its client has reset.
    evaluated_with_state: the clusters that measured their figures with a `context.state` from earlier
        messages, which the model does not contain. Both omit clusters whose gate filters.
    Units: examples are those that a cluster reported for its last round.
    table_columns: only in the card that an edge writes for a model of a table, the headers of its own tables.
    lineage: see `model_versions.Lineage`.
    """

    training: str
    round: int
    app_digest: str
    dataset: str
    examples: Mapping[str, int]
    members: Mapping[str, Member]
    metrics: Sequence[RoundMetrics]
    sha256: str
    arrays: Mapping[str, Mapping[str, Any]]
    array_names: Sequence[str]
    files: Mapping[str, int]
    hanse_version: str
    uid: str
    configuration: Mapping[str, Any]
    parent: Parent
    kept: KeptRound
    kept_metrics: Mapping[str, Any]
    metrics_left_out: str
    data_use: Mapping[str, Any]
    packages: Mapping[str, str]
    base_models: Mapping[str, str]
    data_changes: Sequence[DataChange]
    gate_notices: Mapping[str, Sequence[str]]
    protection: Protection
    state_losses: Sequence[StateLoss]
    reset_variables: Mapping[str, Sequence[str]]
    evaluated_with_state: Sequence[str]
    table_columns: Sequence[str]
    lineage: Mapping[str, Any]


def without_history() -> Card:
    """Return the empty values for a card that an edge writes. It knows nothing of the hub's rounds."""
    return Card(
        examples={},
        members={},
        metrics=[],
        files={},
        uid="",
        parent={},
        kept={},
        kept_metrics={},
        metrics_left_out="",
        data_use={},
        data_changes=[],
        gate_notices={},
        protection={},
        state_losses=[],
        reset_variables={},
        evaluated_with_state=[],
    )


def parse(text: bytes) -> Card:
    """Read a card.json, or raise ValueError. Its text continues a sentence that begins with the file."""
    try:
        card = json.loads(text)
    except ValueError as error:
        raise ValueError(f"is not JSON ({error})") from error
    if not isinstance(card, dict):
        raise ValueError("is not a model card")
    return cast(Card, card)


def to_json(card: Card) -> bytes:
    """Return a card as indented JSON with sorted keys, so that equal cards give equal files."""
    return (json.dumps(card, indent=2, sort_keys=True, default=dict) + "\n").encode()
