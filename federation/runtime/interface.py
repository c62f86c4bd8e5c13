"""The interface of a runtime: it starts workloads as local processes, in sandboxes, or as Kubernetes Jobs.

The coordinator and the edge agent describe a workload and receive events about it. Every implementation must
pass tests/contract/test_runtime.py.
"""

from __future__ import annotations

import dataclasses
import errno
import json
import pathlib
import re
from collections.abc import AsyncIterator, Mapping
from typing import Any, Protocol

MAXIMUM_NAME_LENGTH = 63
"""A workload's name becomes the name of a Job and the value of a label. Both are limited to 63 characters."""

MAXIMUM_BLOB_BYTES = 24 * 1024 * 1024
"""A blob is stored in the cluster's etcd, in parts below 1 MiB. Larger content belongs in an image."""

TERMINATION_LOG = pathlib.PurePosixPath("/dev/termination-log")
"""The file to which a container writes its `termination_message`. Local processes have no such file."""

PREPARATION_FILES = pathlib.PurePosixPath("/hanse/preparation")

SMALL_REQUESTS: Mapping[str, str] = {"cpu": "100m", "memory": "128Mi"}
"""The requests of a workload without its own: enough to start, and small enough for a busy node."""

GPU = "nvidia.com/gpu"
GPUS_VARIABLE = "HANSE_GPUS"
"""How many NVIDIA GPUs a pod or a sandbox was granted. A local process is granted none."""
DEVICES_VARIABLE = "HANSE_DEVICES"
"""The names of a pod's GPUs, if none of them says that NVIDIA's driver runs it."""

KEPT_LOG_LINES = 500
"""How many last lines of a log outlive the workload, if its cluster is asked to keep them."""

LOG_TAIL_LINES = 20
"""How many last lines of the log `Exited` contains: the end of a Python traceback and what led to it."""

_NAME = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?")
_FILE_NAME = re.compile(r"[A-Za-z0-9_][-A-Za-z0-9_.]*")


def termination_message(reason: str, message: str) -> str:
    """Return the text with which a workload reports in its TERMINATION_LOG why it ended. `Exited` has both
    values.
    """
    return json.dumps({"reason": reason, "message": message})


def granted_gpus(environment: Mapping[str, str]) -> int:
    return int(environment.get(GPUS_VARIABLE) or 0)


class RuntimeFailure(Exception):
    """A runtime could not do something. The base class of this module's errors."""


class InvalidWorkload(RuntimeFailure):
    """The workload's description is invalid."""


class WorkloadExists(RuntimeFailure):
    def __init__(self, name: str) -> None:
        super().__init__(f"workload {name}: one of this name runs already, stop it first")


class WorkloadNotStarted(RuntimeFailure):
    """The workload could not be started, and no part of it is running."""

    def __init__(self, name: str, cause: str) -> None:
        super().__init__(f"workload {name}: not started: {cause}")


class WorkloadImpossible(WorkloadNotStarted):
    """The workload's description was rejected, so a retry does not help."""


_TRANSIENT = frozenset(
    {errno.EAGAIN, errno.ENOMEM, errno.EMFILE, errno.ENFILE, errno.ENOSPC, errno.EDQUOT, errno.EIO}
)
"""Errors of a machine that has no free resources at the moment."""


def not_started(name: str, error: OSError | ValueError) -> WorkloadNotStarted:
    """Return the RuntimeFailure for an error of this machine."""
    passes = isinstance(error, OSError) and error.errno in _TRANSIENT
    return (WorkloadNotStarted if passes else WorkloadImpossible)(name, str(error))


class RuntimeUnavailable(RuntimeFailure):
    """The runtime did not answer, so the workload is not started yet. Start it again later."""


class NameNotResolved(RuntimeUnavailable):
    """A name does not resolve now. It is retried, because a wrong name looks like an outage."""


class RuntimeClosed(RuntimeFailure):
    """The runtime was closed and starts no more workloads."""


@dataclasses.dataclass(frozen=True, slots=True)
class Resources:
    """The requests and limits of a workload, as Kubernetes quantities by resource name.

    Local processes outside a sandbox store them but do not enforce them.
    """

    requests: Mapping[str, str] = dataclasses.field(default_factory=dict)
    limits: Mapping[str, str] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True, slots=True)
class Mount:
    """A volume that a container mounts.

    source: a Kubernetes volume source without a name, such as {"configMap": {"name":
        "zurich-heart-disease"}}.
    sub_path: the directory of the volume that is mounted; empty for all.
    one_node: the source is a claim that only pods on one node at a time can mount.
    volume: mounts with the same name here share one volume, which is writable if one of them is. A pod with
        one claim in two volumes may never start.
    groups: further groups for the pod's user, who could not read the files otherwise.
    """

    path: pathlib.PurePath
    source: Mapping[str, Any]
    read_only: bool = True
    sub_path: str = ""
    one_node: bool = False
    volume: str = ""
    groups: tuple[int, ...] = ()


@dataclasses.dataclass(frozen=True, slots=True)
class Destination:
    """An address that a container may connect to: one IP address and one TCP port."""

    ip: str
    port: int


@dataclasses.dataclass(frozen=True, slots=True)
class PodDestination:
    """Pods to which a container may connect: those with these labels in a namespace, at one TCP port. Use
    this also for a Service, because NetworkPolicies apply to the pods behind it.
    """

    namespace: str
    labels: Mapping[str, str]
    port: int


@dataclasses.dataclass(frozen=True, slots=True)
class Preparation:
    """A program that must succeed before the pod's own starts: an init container.

    files, mounts: only this program sees them. The files are in PREPARATION_FILES.
    fills: the path of one of the pod's mounts, which it may write.
    reads: the paths of those that it may read. It sees no other.
    """

    image: str
    argv: tuple[str, ...]
    files: Mapping[str, bytes] = dataclasses.field(default_factory=dict)
    mounts: tuple[Mount, ...] = ()
    fills: pathlib.PurePath | None = None
    resources: Resources = dataclasses.field(default_factory=Resources)
    reads: tuple[pathlib.PurePath, ...] = ()


@dataclasses.dataclass(frozen=True, slots=True)
class Pod:
    """Settings of a workload that only a container runtime needs.

    namespace: the namespace of its objects.
    labels, annotations: added to all of its objects.
    mounts: volumes in addition to `files`, `secret_directories` and `blobs`.
    secret_directories: directories of small files, each mounted read-only from a Secret.
    blobs: content of up to MAXIMUM_BLOB_BYTES, mounted as a directory of parts at that path. Joined in the
        order of their names, the parts are the content.
    egress: the only allowed destinations; None for no restriction.
    ingress_port: the one port to which others in the cluster may connect; None for none.
    host_names: names that it must resolve without DNS, with their addresses.
    service_account: empty for one without permissions. No token is mounted in either case.
    runtime_class: takes precedence over the platform's.
    node_selector: on which nodes it may run.
    near_claims: it runs on a node that can mount these claims. No container mounts them.
    tolerations: which taints it tolerates, in Kubernetes' format.
    environment_from: sources of further environment variables, in the format of a container's `envFrom`. The
        workload's own `environment` takes precedence.
    restarts_in_place: how often a program that was killed (SIGKILL) restarts in the same pod, with the same
        volumes. A program that ran out of memory or ended by itself is not restarted.
    queue_labels: Kueue's labels for its Job (`federation.api.fields.queues`). Only Kueue reads them.
    reserved_pods: above 0, the workload runs nothing and only holds the quota of this many such pods. It is
        started while it has that quota. This needs Kueue.
    """

    namespace: str = "default"
    labels: Mapping[str, str] = dataclasses.field(default_factory=dict)
    annotations: Mapping[str, str] = dataclasses.field(default_factory=dict)
    mounts: tuple[Mount, ...] = ()
    secret_directories: Mapping[pathlib.PurePath, Mapping[str, bytes]] = dataclasses.field(
        default_factory=dict
    )
    blobs: Mapping[pathlib.PurePath, bytes] = dataclasses.field(default_factory=dict)
    egress: tuple[Destination | PodDestination, ...] | None = None
    ingress_port: int | None = None
    host_names: Mapping[str, str] = dataclasses.field(default_factory=dict)
    service_account: str = ""
    runtime_class: str = ""
    node_selector: Mapping[str, str] = dataclasses.field(default_factory=dict)
    tolerations: tuple[Mapping[str, Any], ...] = ()
    environment_from: tuple[Mapping[str, Any], ...] = ()
    near_claims: tuple[str, ...] = ()
    restarts_in_place: int = 0
    queue_labels: Mapping[str, str] = dataclasses.field(default_factory=dict)
    reserved_pods: int = 0
    preparation: Preparation | None = None
    check: Preparation | None = None
    """Runs before `preparation`. It has no files and no mounts of its own, and finds its node's address in
    HOST_IP."""


@dataclasses.dataclass(frozen=True, slots=True)
class Sandbox:
    """What a workload in a sandbox sees of its machine, besides Python, `/usr` and its own `files`.

    reads, writes: files and directories that exist. Paths are the same inside and outside.
    has_network: it shares the machine's network. Never for an app.
    has_file_locks: it may lock and watch files. Never for an app, which could signal to another sandbox so.
    """

    reads: tuple[pathlib.PurePath, ...] = ()
    writes: tuple[pathlib.PurePath, ...] = ()
    has_network: bool = False
    has_file_locks: bool = False


@dataclasses.dataclass(frozen=True, slots=True)
class Workload:
    """One program that runs until it ends.

    name: unique in its runtime; lower-case letters, digits and dashes, at most 63 characters.
    argv: the program and its arguments. Relative file names are resolved in `directory`.
    environment: variables in addition to the short list that the runtime passes on.
    files: file names and their content, written into `directory`, readable by the workload only.
    directory: an absolute path. It is private to this workload and its working directory.
    image: the image for a container runtime; local processes ignore it.
    pod: settings for a container runtime; local processes ignore them. In a container `files` are mounted
        read-only at `directory`, and writable directories are in `pod.mounts`.
    sandbox: settings for `sandboxes`; other runtimes ignore them. In a sandbox `files` are read-only too.

    Raises: InvalidWorkload if a field breaks these rules.
    """

    name: str
    argv: tuple[str, ...]
    directory: pathlib.PurePath
    environment: Mapping[str, str] = dataclasses.field(default_factory=dict)
    files: Mapping[str, bytes] = dataclasses.field(default_factory=dict)
    resources: Resources = dataclasses.field(default_factory=Resources)
    image: str = ""
    pod: Pod = dataclasses.field(default_factory=Pod)
    sandbox: Sandbox = Sandbox()

    def __post_init__(self) -> None:
        if len(self.name) > MAXIMUM_NAME_LENGTH or not _NAME.fullmatch(self.name):
            raise InvalidWorkload(
                f"workload {self.name!r}: want 1 to {MAXIMUM_NAME_LENGTH} of a-z, 0-9 and -"
            )
        if not self.argv:
            raise InvalidWorkload(f"workload {self.name}: argv is empty")
        if not self.directory.is_absolute():
            raise InvalidWorkload(f"workload {self.name}: directory {self.directory} is not absolute")
        for file_name in self.files:
            if not _FILE_NAME.fullmatch(file_name):
                raise InvalidWorkload(f"workload {self.name}: {file_name!r} is not a plain file name")


@dataclasses.dataclass(frozen=True, slots=True)
class RunningWorkload:
    """A workload that is running. `handle` is the runtime's name for it (a process id or a pod's name)."""

    name: str
    handle: str


@dataclasses.dataclass(frozen=True, slots=True)
class Started:
    """The workload runs. `scheduled_seconds_ago`: when its pod got a node; None if that was not seen."""

    name: str
    handle: str
    scheduled_seconds_ago: float | None = dataclasses.field(default=None, compare=False)


WAITING_FOR_QUOTA = "WaitingForQuota"
POD_STARTING = "PodStarting"


@dataclasses.dataclass(frozen=True, slots=True)
class Waiting:
    """The workload was accepted but cannot run yet, for example because no node has room.

    reason: Unschedulable, ImageNotPulled, VolumeNotMounted, NotAdmitted or WAITING_FOR_QUOTA.
        POD_STARTING withdraws the reason of the last such event.
    message: one sentence for users that ends with the next step.
    lacks_claim: a claim that it mounts does not exist, or is being deleted.
    """

    name: str
    reason: str
    message: str
    lacks_claim: bool = False


@dataclasses.dataclass(frozen=True, slots=True)
class Exited:
    """The workload has ended, and nothing of it is left.

    exit_code: its exit status; None if a signal ended it.
    signal: the name of the signal (SIGKILL), or None.
    log_tail: the last lines of its output, at most LOG_TAIL_LINES.
    reason: why it ended, in CamelCase, if the exit status does not show it: OutOfMemory, Evicted, NodeLost,
        or the reason in the workload's termination message; otherwise empty.
    message: one sentence for users that ends with the next step; empty without a reason.
    termination_message: the workload's complete termination message; at most 4096 bytes.
    disrupted: whether the cluster or a user ended it (a drained node, a deleted pod), without `stop` and
        without a fault of the workload.
    failed_check: the pod ended in its `check`, and the workload's own program has never run in it.
    """

    name: str
    exit_code: int | None
    signal: str | None
    log_tail: tuple[str, ...] = ()
    reason: str = ""
    message: str = ""
    termination_message: str = ""
    disrupted: bool = False
    failed_check: bool = False

    @property
    def succeeded(self) -> bool:
        """Whether it ended by itself with status 0."""
        return self.exit_code == 0


WorkloadEvent = Started | Waiting | Exited


class Runtime(Protocol):
    """Runs workloads.

    Invariants:
    - Each `Started` is followed by exactly one `Exited` of that name before the next `Started` of it.
    - `Waiting` occurs only before `Started` or `Exited`.
    - The exception is a workload that its queue preempts. It has not exited: it is `Waiting` for quota, and
      then `Started` again.
    - After `stop` returns, and after `Exited`, nothing of the workload is left, including its child
      processes.
    - After `close`, `events` ends. If the runtime is not `durable`, all of its workloads have ended.

    The workloads of a durable runtime survive the process that started them. When `events` begins, each
    running workload is reported as `Started`. `start` of a running name raises WorkloadExists, and the caller
    takes the workload over.
    """

    @property
    def durable(self) -> bool:
        """Whether workloads keep running when this process ends."""
        ...

    async def start(self, workload: Workload) -> None:
        """Start `workload`.

        Raises: WorkloadExists, WorkloadNotStarted, RuntimeUnavailable, RuntimeClosed.
        """
        ...

    async def stop(self, name: str, grace_seconds: float) -> None:
        """Ask the workload to end, kill it after `grace_seconds`, and return when it is gone.

        A name that is not running is not an error.
        """
        ...

    async def list(self) -> tuple[RunningWorkload, ...]: ...

    def events(self) -> AsyncIterator[WorkloadEvent]:
        """Yield events in order from the first start. Only one reader at a time is allowed.

        Unread events are kept for the reader, at most two for each start.
        """
        ...

    async def close(self, grace_seconds: float) -> None:
        """Stop watching. If the runtime is not `durable`, end all of its workloads."""
        ...
