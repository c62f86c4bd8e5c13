"""The configuration of an aggregator: one file, written by the coordinator and read once at the start.

It contains one training, addresses and identities. Secrets are in the credential directory.
"""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any, Literal

import pydantic


class InstalledApp(pydantic.BaseModel):
    """An app that is installed in the image, with references `module:attribute`."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    client_app: str
    server_app: str | None = None


class FirstModel(pydantic.BaseModel):
    """Where the model is with which the training starts.

    name: its URL in messages and model cards; empty: url.
    training: the name of the training that made it, if the manifest names one.
    """

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    url: str
    """A safetensors file, or the directory of a stored model."""
    name: str = ""
    sha256: str = ""
    training: str = ""
    endpoint: str = ""
    credentials: Path | None = None
    """Like `AggregatorConfig.model_store_credentials`."""


class AggregatorConfig(pydantic.BaseModel):
    """The configuration of `python -m coordinator.aggregator --config FILE`."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    namespace: str
    name: str
    uid: str
    spec: dict[str, Any]
    """The training's spec, validated and with defaults, as in the manifest."""
    spec_digest: str = ""
    """The digest of what the spec trains."""

    hub_address: str
    """host:port of the coordinator's control listener."""
    hub_server_name: str
    credential_directory: Path
    initial_credentials: Path | None = None
    """Where the first credentials are, if they cannot be renewed there: a Secret, mounted read-only."""
    trust_domain: str

    listen_address: str = "127.0.0.1:0"
    """Where clients connect. Port 0 uses any free port."""
    advertised_host: str = ""
    """The host to which clients connect, with the actual port. Empty: the listening host, or, if that means
    all addresses, the one from which the hub is reached.
    """

    app_bundle: Path | None = None
    """The app as a bundle, or a directory with its parts; None if it is installed."""
    installed_app: InstalledApp | None = None
    app_digest: str = ""
    package_store: Path | None = None
    """The store with the wheels and files of the app's lock, for the edges; None if they need none."""

    image: str = ""
    """The container image of this process, for the model card; empty if there is none."""

    work_directory: Path
    """The directory for the unpacked app and temporary files of this process."""
    scratch_bytes: int | None = None
    """How much that directory may contain before the pod is evicted; None without a pod."""
    journal_directory: Path | None = None
    """The journal's directory, which must survive the process's pod; None: the work directory."""
    certified_since: float = 0.0
    """Unix seconds. A client with an older certificate belongs to an earlier training with the same name."""
    reached_round: int = 0
    """The round that the training's status shows."""
    retry: int = 0
    """The `spec.retry` with which the training was last continued after a failure."""
    must_resume: bool = False
    """Whether a retry has promised `reached_round`, so that the training must not begin again."""
    expected_clusters: Annotated[int, pydantic.Field(ge=1)] = 1
    """How many clusters take part at the start. The memory for connections is divided by it."""
    transferred: dict[str, tuple[int, int]] = {}
    """How many bytes earlier aggregators of this training sent to each cluster and received from it."""
    model_store: str
    """An fsspec URL. The model is stored in <store>/<namespace>/<name>/<round>/, or in <round>-2/ and so on
    if an earlier training with the same name has one there.
    """
    model_store_name: str = ""
    """The store's name in statuses; empty: its URL."""
    model_store_credentials: Path | None = None
    """A directory with a file for each environment variable that is needed to open the store."""
    interim_models: Path | None = None
    """A local store for the newest model when the training is paused; None: only the journal has it."""
    data_directory: Path | None = None
    """Where the files of spec.server.data are."""
    stores_files: bool = False
    """Whether the files that the ServerApp writes are stored with the model, because the work directory is
    removed with the pod.
    """
    first_model: FirstModel | None = None
    """None: the app's own, or a copy that an earlier aggregator has made."""
    delivery_seconds: Annotated[float, pydantic.Field(gt=0)] = 30.0
    """How long the aggregator waits for the hub to receive the result."""
    termination_log: Path | None = None
    """The file for the result. It is written before the hub receives the result, in case no hub
    is connected.
    """
    link_grace_seconds: Annotated[float, pydantic.Field(ge=0)] = 30.0
    """How long a round waits for a cluster that has lost its connection."""
    start_deadline_seconds: Annotated[float, pydantic.Field(gt=0)] = 600.0
    """How long the start waits for a quorum of ready clients. Meanwhile images are pulled and
    apps imported.
    """
    start_grace_seconds: Annotated[float, pydantic.Field(ge=0)] = 10.0
    """How long the start waits for further clusters once the quorum is connected."""
    log_level: Literal["DEBUG", "INFO", "WARNING", "ERROR"] = "INFO"
    logs_client_output: bool = True
    """Whether the log gets the lines of ClientApps. A simulation has the clients' own logs instead."""

    @property
    def title(self) -> str:
        """The training's NAMESPACE/NAME."""
        return f"{self.namespace}/{self.name}"

    @property
    def journal_path(self) -> Path:
        """The journal's directory. The history of rounds is in it as well."""
        return self.journal_directory or self.work_directory / "journal"

    def storing_in(self, directory: Path) -> AggregatorConfig:
        """Return the configuration for storing a model in this directory, with no room on other disks."""
        places = {"work_directory": directory, "journal_directory": self.journal_path}
        return self.model_copy(update={"model_store": f"file://{directory}", **places})

    @classmethod
    def read(cls, text: bytes) -> AggregatorConfig:
        """Read the configuration. Unknown fields are ignored, because the hub may be newer than the
        training's image.

        A newer hub must not rely on an old aggregator knowing a new field.
        """
        return cls.model_validate_json(text, extra="ignore")
