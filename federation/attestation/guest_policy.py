"""Builds the initdata of an aggregator's guest: a TOML file with the policy of its Kata agent.

Kata reads it from a pod's annotation, and starts the guest with its SHA-256 as HOST_DATA. Hub and gates must
build the same bytes. So a changed policy needs a second file, and gates that accept both.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import importlib.resources
import json

import pydantic

from federation.api import meta

ANNOTATION = "io.katacontainers.config.hypervisor.cc_init_data"


class AttestedSettings(pydantic.BaseModel):
    """What an aggregator runs. It derives them from its configuration, and ends unless its command has their
    digest.

    app_digest: empty for an app that is installed in the image.
    """

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    image_digest: meta.Digest
    training: str
    uid: str
    dataset: str
    app_digest: str
    strategy: str
    run_config_digest: meta.Digest
    configuration_digest: meta.Digest

    @property
    def digest(self) -> str:
        return digest_of(json.dumps(self.model_dump(), sort_keys=True).encode())


def digest_of(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def command(settings: AttestedSettings) -> tuple[str, ...]:
    program = ("python3", "-P", "-m", "coordinator.aggregator")
    return (*program, "--config", "/run/hanse/aggregator/aggregator.json", "--attested", settings.digest)


def initdata(settings: AttestedSettings) -> bytes:
    rules = (importlib.resources.files(__package__) / "guest_policy.rego").read_text("ascii")
    policy = f'{rules}\nimage := "@{settings.image_digest}"\n\ncommand := {json.dumps(command(settings))}\n'
    header = 'version = "0.1.0"\nalgorithm = "sha256"\n\n[data]\n"policy.rego" = '
    return f"{header}'''\n{policy}'''\n".encode()


def annotation(settings: AttestedSettings) -> str:
    return base64.b64encode(gzip.compress(initdata(settings), mtime=0)).decode()


def host_data(settings: AttestedSettings) -> bytes:
    return hashlib.sha256(initdata(settings)).digest()
