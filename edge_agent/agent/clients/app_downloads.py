"""Fetches apps from the hub by their digest, resumes interrupted downloads, and verifies the digest.

The owner's policy has approved this digest. Clients that share a disk with the agent read the unpacked app.
Clients in pods receive the archive.
"""

from __future__ import annotations

import asyncio
import os
import pathlib
import threading
from typing import Protocol

import grpc.aio

from federation.api.statuses import reasons
from federation.apps import bundle, errors
from federation.runtime import interface, processes
from federation.system import durable, failpoints
from federation.trust import connection_errors, credentials
from federation.wire import denials, hanse_pb2, hanse_pb2_grpc

SILENCE_SECONDS = 20.0
"""After this time without data the hub counts as unreachable."""

MAXIMUM_ARCHIVES = 30
"""How many apps are kept for clients in pods; the least recently used are removed. At 24 MiB each they fit on
the agent's volume.
"""

TRIES = 3
"""How often one fetch resumes an interrupted download. Then it fails, and the lifecycle retries it with
backoff.
"""


class BundleNotFetched(Exception):
    """The app could not be fetched. `may_retry`: another try may succeed."""

    def __init__(self, reason: reasons.ClusterReason, message: str, *, may_retry: bool) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message
        self.may_retry = may_retry


class BundleStore(Protocol):
    """Stores fetched apps by their digest."""

    def holds(self, digest: str) -> bool: ...

    def read_project(self, digest: str) -> bytes:
        """Return the `pyproject.toml` of a stored app. Raises: federation.apps.errors.AppError, OSError."""
        ...

    def put(self, digest: str, data: bytes) -> None:
        """Store an app whose digest has been verified.

        Raises: federation.apps.errors.AppError, BundleNotFetched, OSError.
        """
        ...


class Unpacked:
    """Stores apps as directories, for clients that can read the agent's disk."""

    _putting = threading.Lock()  # the agents of one process may share a directory

    def __init__(self, directory: pathlib.Path) -> None:
        """The directory is created when needed."""
        self._directory = directory

    def path(self, digest: str) -> pathlib.Path:
        return self._directory / digest.removeprefix("sha256:")

    def holds(self, digest: str) -> bool:
        """The directory cannot be compared with its digest, but a power failure would also hit this file."""
        return not durable.is_blank(self.read_project(digest))

    def read_project(self, digest: str) -> bytes:
        file = self.path(digest) / bundle.PROJECT_FILE
        return file.read_bytes() if file.is_file() else b""

    def put(self, digest: str, data: bytes) -> None:
        bundle.check_code(data)
        self._directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        with self._putting:
            if not self.holds(digest):
                with durable.replacing(self.path(digest)) as fresh:
                    bundle.unpack(data, fresh)


class Archives:
    """Stores apps as archives, for clients that receive an archive and unpack it themselves."""

    def __init__(self, directory: pathlib.Path, maximum_bytes: int = interface.MAXIMUM_BLOB_BYTES) -> None:
        """An app of more than `maximum_bytes` cannot be given to a pod."""
        self._directory = directory
        self._maximum_bytes = maximum_bytes
        self._putting = threading.Lock()

    def read(self, digest: str) -> bytes:
        """Return the archive of an app. Raises: OSError."""
        path = self._path(digest)
        os.utime(path)  # marks it as recently used, see `put`
        return path.read_bytes()

    def holds(self, digest: str) -> bool:
        return has_digest(self._path(digest), digest)

    def read_project(self, digest: str) -> bytes:
        return bundle.read(self.read(digest)).get(bundle.PROJECT_FILE, b"")

    def put(self, digest: str, data: bytes) -> None:
        """Store the archive, after checking that a client can unpack it."""
        if len(data) > self._maximum_bytes:
            raise BundleNotFetched(
                reasons.ClusterReason.APP_TOO_LARGE,
                f"the app {digest} has {len(data) / 2**20:.1f} MiB, and on Kubernetes an app may have "
                f"{self._maximum_bytes // 2**20} MiB; put large files into the client's image",
                may_retry=False,
            )
        bundle.check_code(data)
        with self._putting:
            processes.make_private_directory(self._directory)
            newest_first = sorted(
                self._directory.iterdir(), key=lambda file: file.stat().st_mtime, reverse=True
            )
            for old in newest_first[MAXIMUM_ARCHIVES - 1 :]:
                old.unlink()
            processes.write_private_file(self._path(digest), data)

    def _path(self, digest: str) -> pathlib.Path:
        return self._directory / digest.removeprefix("sha256:")


def has_digest(archive: pathlib.Path, digest: str) -> bool:
    """Whether a stored app is whole. One that is missing or damaged must be fetched again."""
    try:
        return bundle.digest(archive.read_bytes()) == digest
    except OSError:
        return False


async def fetch(channel: credentials.ReloadingChannel, digest: str, bundle_store: BundleStore) -> None:
    """Fetch the app with this digest, unless `bundle_store` already has it.

    Raises: BundleNotFetched.
    """
    if await asyncio.to_thread(bundle_store.holds, digest):
        return
    data = await verified_download(channel, digest)
    try:
        await asyncio.to_thread(bundle_store.put, digest, data)
    except errors.AppError as error:
        raise BundleNotFetched(
            reasons.ClusterReason.APP_NOT_LOADABLE,
            f"the app {digest} cannot be unpacked: {error}; pack it again and apply the training",
            may_retry=False,
        ) from error
    except OSError as error:
        raise BundleNotFetched(
            reasons.ClusterReason.STORAGE_FULL,
            f"the app {digest} cannot be stored: {error}; make room on the agent's disk",
            may_retry=True,
        ) from error
    failpoints.reach("agent.app-kept")


async def verified_download(channel: credentials.ReloadingChannel, digest: str) -> bytes:
    """Return the archive with this digest. Raises: BundleNotFetched."""
    data = await _download(channel, digest)
    failpoints.reach("agent.app-received")
    actual_digest = await asyncio.to_thread(bundle.digest, data)
    if actual_digest != digest:
        raise BundleNotFetched(
            reasons.ClusterReason.DIGEST_MISMATCH,
            f"the received app is {actual_digest}, and {digest} was allowed; ask the hub administrator",
            may_retry=False,
        )
    return data


async def _download(channel: credentials.ReloadingChannel, digest: str) -> bytes:
    received = bytearray()
    failures = 0
    while True:
        try:
            async with channel.use() as open_channel:
                stub = hanse_pb2_grpc.ControlStub(open_channel)
                call = stub.FetchBundle(hanse_pb2.FetchBundleRequest(digest=digest, offset=len(received)))
                try:
                    while True:
                        async with asyncio.timeout(SILENCE_SECONDS + channel.chunk_wait_seconds):
                            chunk = await call.read()
                        if chunk is grpc.aio.EOF:
                            return bytes(received)
                        received += chunk.data
                        if len(received) > bundle.MAXIMUM_ARCHIVE_BYTES:
                            raise BundleNotFetched(
                                reasons.ClusterReason.DIGEST_MISMATCH,
                                f"the hub sends too many bytes for app {digest}; ask its administrator",
                                may_retry=False,
                            )
                finally:
                    call.cancel()
        except (grpc.aio.AioRpcError, OSError) as error:  # TimeoutError is an OSError
            denial = denials.from_rpc_error(error) if isinstance(error, grpc.aio.AioRpcError) else None
            failures += 1
            if denial is not None:
                raise BundleNotFetched(
                    reasons.ClusterReason.CREDENTIALS_REFUSED,
                    f"the hub refuses to send app {digest}: {denial.message}",
                    may_retry=True,
                ) from error
            if failures >= TRIES:
                fault = (
                    f"the connection to the hub at {channel.address} broke while app {digest} was received"
                )
                raise BundleNotFetched(
                    reasons.ClusterReason.LINK_LOST,
                    connection_errors.explain_step(connection_errors.Step.TRANSFER, fault),
                    may_retry=True,
                ) from error
