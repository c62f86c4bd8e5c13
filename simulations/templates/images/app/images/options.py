"""The run config, with its checks. pyproject.toml explains each key."""

import dataclasses
from collections.abc import Mapping
from typing import Any, Self

from federation.apps.errors import NoResult

from . import pixels


@dataclasses.dataclass(frozen=True)
class Options:
    base_model: str
    tunes_all: bool
    value_range: pixels.ValueRange | None
    skips_unreadable: bool
    validation_fraction: float
    penalty: float
    learning_rate: float
    epochs: int
    batch_size: int

    @classmethod
    def parse(cls, config: Mapping[str, Any]) -> Self:
        """Read a run config, or raise NoResult."""
        if config["tune"] not in ("last-layer", "all"):
            raise NoResult(f"tune is {config['tune']}; want last-layer or all")
        for key in ("local-steps", "batch-size"):
            if config[key] < 1:
                raise NoResult(f"{key} is {config[key]}; want at least 1")
        return cls(
            base_model=config["base-model"],
            tunes_all=config["tune"] == "all",
            value_range=pixels.parse_range(config["value-range"]),
            skips_unreadable=config["skip-unreadable"],
            validation_fraction=config["validation-fraction"],
            penalty=config["penalty"],
            learning_rate=config["learning-rate"],
            epochs=int(config["local-steps"]),
            batch_size=int(config["batch-size"]),
        )
