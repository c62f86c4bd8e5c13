"""Makes the hub's configuration safe to follow. The guest's policy fixes paths of volumes, not contents."""

from __future__ import annotations

import json
import pathlib
import re
import tempfile

from coordinator.aggregator import config as configs
from federation.api import training
from federation.attestation import guest_policy

MEMORY = pathlib.Path("/tmp")  # noqa: S108  (the guest's policy allows only memory here)


def settings_of(configuration: bytes) -> guest_policy.AttestedSettings:
    """Return the settings that an attestation report vouches for.

    Raises: ValueError with the next step, if a confidential aggregator cannot run with this file.
    """
    config = configs.AggregatorConfig.read(configuration)
    spec = training.FederatedTrainingSpec.model_validate(config.spec, extra="ignore")
    if (image := re.fullmatch(r".+@(sha256:[0-9a-f]{64})", config.image)) is None:
        raise ValueError(
            f"owners know a confidential aggregator's image by its digest, which {config.image} lacks; set "
            "spec.server.image to NAME@sha256:…"
        )
    # Other stores take any arguments from the hub's Secret, and some of those run code.
    for url in (config.model_store, *([config.first_model.url] if config.first_model else [])):
        if not url.startswith("s3://"):
            raise ValueError("a confidential aggregator needs s3:// for spec.model.store and spec.model.from")
    if (config.app_bundle is None) == bool(config.app_digest):
        raise ValueError("a packed app, and no other, must have a digest")
    return guest_policy.AttestedSettings(
        image_digest=image[1],
        training=f"{config.namespace}/{config.name}",
        uid=config.uid,
        dataset=spec.dataset,
        app_digest=config.app_digest,
        strategy=spec.strategy.name if spec.strategy else "",
        run_config_digest=guest_policy.digest_of(json.dumps(spec.app.run_config, sort_keys=True).encode()),
        configuration_digest=guest_policy.digest_of(configuration),
    )


def confine(
    configuration: bytes, settings_digest: str, memory: pathlib.Path = MEMORY
) -> tuple[configs.AggregatorConfig, guest_policy.AttestedSettings]:
    """Return the configuration with a new, empty work directory. A journal of the host could run code.

    Raises: ValueError, OSError.
    """
    settings = settings_of(configuration)
    if settings.digest != settings_digest:
        raise ValueError("the configuration is not the one for which this guest was started")
    work_directory = pathlib.Path(tempfile.mkdtemp(prefix="aggregator-", dir=memory))
    places = {
        "work_directory": work_directory,
        "credential_directory": work_directory / "credentials",
        **dict.fromkeys(("journal_directory", "interim_models", "data_directory", "termination_log")),
    }
    return configs.AggregatorConfig.read(configuration).model_copy(update=places), settings
