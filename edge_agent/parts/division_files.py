"""The two files between the agent and the process that divides a dataset: a request and a summary.

The agent imports only this module, so it does not load the readers of tables.
"""

from __future__ import annotations

from pathlib import Path

import pydantic

from federation.api.owner_rules import dataset_privacy

MAXIMUM_TEXT_CHARACTERS = 900
"""A summary must fit into the termination message of a pod."""


class PartitionRequest(pydantic.BaseModel):
    """What to divide, and which parts to write."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    source: Path
    privacy: dataset_privacy.DatasetPrivacy
    secret: str = pydantic.Field(repr=False)
    """The key of the hash. No app may read it."""
    named_files: tuple[str, ...] = ()
    """The tables that nodeConfig names. A part gets another table only if it has rows of it, because the
    table's name may be a person's.
    """
    targets: dict[int, Path] = pydantic.Field(default_factory=dict)
    """The directory of each part to write. Without any, the data are only checked."""
    numbered_digest: str | None = None
    """That of the training's first `Summary`."""
    is_for_trainer: bool = False
    """There is one part. It has all files, and `person_lines.FILE` in place of the tables."""
    declared_persons: int | None = None
    """The count that the owner declares. Without a trainer it may count rows, so it can be far too high."""
    ignores_zeros: bool = False
    """A trainer's keys are compared as in 0.7.0; see `trainer_keys`."""

    @property
    def parts(self) -> int:
        return 1 if self.is_for_trainer else self.privacy.parts


class Summary(pydantic.BaseModel):
    """The outcome of a division, for the owner.

    numbered_digest: of the tables whose rows are assigned by number. A new row moves others there.
    notes: what the division has assumed, left out or changed.
    """

    numbered_digest: str = ""
    empty_parts: int = 0
    notes: str = ""
    problem: str = ""
