"""The configuration of a client process: one file, written by the edge agent and read once at the start.

It contains paths and identities, but no tensors, keys or policies.
"""

from __future__ import annotations

import enum
import pathlib

import pydantic

from federation.telemetry.logs import LogLevel as LogLevel

Scalar = bool | int | float | str
"""The types that Flower allows in a run config and a node config."""

CHECKS_REPLIES = "--checks-replies"
"""This option ends a client of an older image, which would send undeclared records and the text of errors."""

REPLACED = 75
"""The exit status of a client whose session another client with the same identity took over. The other client
may be an old one on a node that was cut off. So the agent restarts this client, and does not count it as a
failure.
"""

HUNG = 76
"""The exit status of a client whose app has not returned in time; see `hangs`."""

DEVICE_FAILED = 77
"""The exit status of a client that needs a new process for its GPU; see `device_errors`."""

DEVICE_FAILURE = "a GPU error of an earlier message lasts until the process ends."

REHEARSED = 80
"""The exit status of a client that restarts on purpose before its first message; see `scripts.rehearsal`."""

STATE_NOT_SAVED, STATE_DAMAGED = 78, 79
ACCEPT_LOSS = "set spec.client.onStateLoss to Continue and retry, or start a new training"
STATE_LOSSES = {
    STATE_NOT_SAVED: "The app's state was lost, because it could not be saved before its client stopped. To "
    f"go on, {ACCEPT_LOSS}.",
    STATE_DAMAGED: "The app's saved state is damaged, and the client's log shows which file. The owner must "
    f"check that disk. Then {ACCEPT_LOSS}.",
}
"""What these exit statuses mean. Only a pod has a termination message, which says more."""


def describe_hang(duration: str) -> str:
    """Return why a client has ended with HUNG. duration: such as "for 20 s"."""
    return (
        f"its app has worked on one message {duration}, and the round is over. "
        "If it is only slow, raise spec.round.deadlineSeconds."
    )


class UndeclaredRecords(enum.StrEnum):
    """What a client does if a reply has more than the model, single numbers and its app's `sends`."""

    REFUSE = "refuse"
    """It sends an error instead, which ends the training."""
    OMIT = "omit"
    """It sends the rest of the reply, because a stored version's app cannot be changed."""
    NOTE = "note"
    """It sends the reply, and logs the missing declaration for a simulation's summary."""
    PASS = "pass"  # noqa: S105
    """It does not check: the gate filters the replies, or an agent of 0.12.0 has allowed the training."""


class KeptModel(pydantic.BaseModel):
    """The model that a client stores after it has evaluated it, for a model service of this edge."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    directory: pathlib.Path
    """Has a directory for each stored model."""
    name: str
    """Of this model and its directory."""
    training: str
    """The training that made the model, as NAMESPACE/NAME."""
    is_stored: bool = False
    """Whether the directory has this model already. A server may be copying it, so its files stay."""
    beside: str = ""
    """The model with which it is compared, and which must stay; empty: none."""
    has_same_code: bool = True
    """Whether that model has this app, run config and image. Only then does this client evaluate both."""
    metric: str = ""
    """The evaluation metric by which both are compared; empty: they are not."""
    has_personal_state: bool = False
    """Always true for an app with `personal-state`."""


class ClientConfig(pydantic.BaseModel):
    """The configuration of `python -m edge_agent.client --config FILE`."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    cluster: str
    dataset: str
    training_namespace: str
    training_name: str
    training_uid: str

    aggregator_address: str
    """host:port of the training's Exchange service."""
    aggregator_server_name: str
    """The DNS name in the aggregator's certificate."""
    credential_directory: pathlib.Path
    """The directory with tls.crt, tls.key and ca.crt of this client. The agent renews them in place."""

    app_directory: pathlib.Path | None = None
    """The unpacked bundle with its pyproject.toml; None if the app is installed or is a packed bundle."""
    app_bundle: pathlib.Path | None = None
    """A directory of files. Joined in the order of their names, they are the packed bundle."""
    app_digest: str = ""
    """The digest of the packed bundle, as sha256:HEX."""
    client_app: str | None = None
    """module:attribute; None: read it from the bundle's pyproject.toml."""
    run_config: dict[str, Scalar] = pydantic.Field(default_factory=dict)
    """Overrides of the app's own config."""
    node_config: dict[str, Scalar] = pydantic.Field(default_factory=dict)
    """What the ClientApp finds in context.node_config."""
    processes: int = 1
    """On how many ranks the app runs. With 1, it runs in the client itself."""
    stops_when_idle: bool = False
    """Whether the agent stops this client when it is idle. The client then says whether that is safe."""
    rehearses: bool = False
    """Whether a script may exit with REHEARSED."""
    discards_damaged_state: bool = False
    """Whether the client begins again with an empty state if it cannot read its saved one."""
    promises_privacy: bool = False
    """Whether the training has spec.privacy.differentialPrivacy."""
    is_simulated: bool = False
    """Whether the hub's user owns the data too, so that an app's seeds need not be secret."""

    state_directory: pathlib.Path
    """Survives restarts of this client and is removed with the training."""
    results_directory: pathlib.Path | None = None
    """Where the dataset's owner wants to keep the app's results; None: they are removed with the
    training.
    """
    files_directory: pathlib.Path | None = None
    """Where a simulation wants the files that the app writes, if there is no `results_directory`."""
    forms_directory: pathlib.Path | None = None
    """Where a simulation wants the forms of the replies."""
    state_key_file: pathlib.Path | None = None
    """The key that encrypts the app's saved state and replies; None: nothing is saved."""
    closed_addresses: tuple[str, ...] = ()
    """Addresses, as IP:PORT, that the network must block before the app is loaded or data is read."""
    node_addresses: dict[str, str] = pydantic.Field(default_factory=dict)
    """The node's IP address for each closed address that is on a node. A pod on that node may reach it."""
    termination_log: pathlib.Path | None = None
    """Where to write {"reason": …, "message": …} if the client ends before it connects."""
    data_revision: int = 0
    """How often the owner's data have changed during the training. Each reply says it."""
    only_evaluates: bool = False
    """Whether the owner's rule has allowed an evaluation. The app then gets no other message."""
    kept_model: KeptModel | None = None
    """Set if the client evaluates a model for a model service."""
    sends_error_text: bool = False
    """Whether the text of the app's errors may leave."""
    undeclared_records: UndeclaredRecords = UndeclaredRecords.REFUSE
    log_level: LogLevel = "INFO"

    @property
    def error_substitute(self) -> str:
        """What the hub gets instead of an error's text; empty if it gets the text."""
        if self.sends_error_text:
            return ""
        command = f"hanse logs {self.training_namespace}/{self.training_name}"
        return f"(the text stays at the edge, whose owner can read it with `{command}`)"

    @classmethod
    def read(cls, text: bytes) -> ClientConfig:
        """Read the configuration. Unknown fields are ignored, because the agent may be newer than the
        client's image.

        A newer agent must not rely on an old client knowing a new field.
        """
        return cls.model_validate_json(text, extra="ignore")
