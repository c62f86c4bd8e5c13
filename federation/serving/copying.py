"""Copies a model and its app's packages from the pod that mounts their claim to a model server's pod.

    python -m federation.serving.copying send --model DIR [--environment DIR] --listen HOST:PORT
    python -m federation.serving.copying receive --source HOST:PORT --to DIR

`model_sources` says why. Over mutual TLS, the source sends a line with its architecture, and then one tar
stream whose last member is COMPLETE. If this form changes, raise `model_sources.PROTOCOL`.

The copy is in an emptyDir, which outlasts a power failure of the node. So the receiver syncs it, and then
writes a description of it into COMPLETE. At its next start, it fetches a copy again that no longer matches.
"""

from __future__ import annotations

import argparse
import contextlib
import hashlib
import io
import os
import pathlib
import platform
import shutil
import socket
import socketserver
import ssl
import stat
import sys
import tarfile
import time
from collections.abc import Iterator, Sequence
from typing import Any, BinaryIO

from federation.runtime import interface
from federation.serving import copy_credentials, model_sources
from federation.system import durable, parent_death
from federation.telemetry import logs
from federation.wire.network import addresses

_log = logs.get_logger(__name__)

COMPLETE = ".complete"
"""Without it, a stream that breaks between two files would look whole."""
MAXIMUM_LINE_BYTES = 64

CONNECT_SECONDS = 2.0
SILENCE_SECONDS = 60.0
"""After how long without a byte a transfer counts as broken."""
RETRY_SECONDS = 0.5
WAIT_SECONDS = model_sources.WAIT_SECONDS
"""After how long no further attempt begins."""
TRANSFER_SECONDS = 3600.0
"""How long one transfer may take. That is enough for 32 GiB at 10 MB/s."""
BLOCK_BYTES = 2**20

_BROKEN_TRANSFER = (ConnectionError, TimeoutError, ssl.SSLError, tarfile.ReadError)


class NotCopied(Exception):
    """A further attempt would fail too. The text has the cause and the next step."""


class NoSource(Exception):
    """The source has sent no whole copy in time. It may still do so later."""


class Sender(socketserver.ThreadingTCPServer):
    """Sends one model to each caller. It ends if it cannot read a file, with the cause in `failure`."""

    allow_reuse_address = daemon_threads = True
    request_queue_size = socket.SOMAXCONN

    def __init__(
        self,
        address: tuple[str, int],
        model: pathlib.Path,
        environment: pathlib.Path | None,
        credentials: pathlib.Path,
    ) -> None:
        host, port = address
        if host in addresses.EVERYWHERE and socket.has_dualstack_ipv6():
            host = "::"
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host, port), _Request)
        self.model, self.environment, self.credentials = model, environment, credentials
        self.failure = ""

    def server_bind(self) -> None:
        if self.address_family == socket.AF_INET6:
            self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        super().server_bind()

    def write_archive(self, stream: io.BufferedIOBase) -> None:
        with tarfile.open(fileobj=stream, mode="w|", bufsize=BLOCK_BYTES) as archive:
            # An app has written this directory. A link could lead anywhere, and a directory could pass for
            # the packages that the owner has allowed.
            for path in sorted(self.model.glob("[!.]*")):
                if stat.S_ISREG(path.lstat().st_mode):
                    with os.fdopen(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
                        member = tarfile.TarInfo(path.name)
                        member.size = os.fstat(file.fileno()).st_size
                        archive.addfile(member, file)
            if self.environment is not None:
                archive.add(self.environment.resolve(), model_sources.ENVIRONMENT, filter=_removable)
            archive.addfile(tarfile.TarInfo(COMPLETE))


def _removable(member: tarfile.TarInfo) -> tarfile.TarInfo:
    """The receiver must be able to remove a broken copy."""
    member.mode |= stat.S_IWUSR
    return member


class _Request(socketserver.BaseRequestHandler):
    server: Sender

    def handle(self) -> None:
        self.request.settimeout(SILENCE_SECONDS)
        try:
            if not self.request.recv(1, socket.MSG_PEEK):  # a probe of kubelet
                return
            context = copy_credentials.load_context(self.server.credentials, server_side=True)
            connection = context.wrap_socket(self.request, server_side=True)
        except OSError:
            return  # the receiver logs it; what an app sends must not reach a log
        try:
            with connection, connection.makefile("wb") as stream:
                stream.write(f"{platform.machine()}\n".encode())
                self.server.write_archive(stream)
        except _BROKEN_TRANSFER:
            pass  # the receiver asks again
        except OSError as error:
            self.server.failure = f"the model or its packages cannot be read from their PVC: {error}"
            self.server.shutdown()


class _TimedReader(io.RawIOBase):
    """Reads a connection for at most TRANSFER_SECONDS, also if bytes keep trickling in."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._deadline = time.monotonic() + TRANSFER_SECONDS

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if time.monotonic() >= self._deadline:
            raise TimeoutError(f"it took more than {TRANSFER_SECONDS:.0f} s")
        return self._connection.recv_into(buffer)


def receive(
    source: tuple[str, int], to: pathlib.Path, credentials: pathlib.Path, *, same_processor: bool = False
) -> None:
    """Copy into a directory, and try again for WAIT_SECONDS. Raises: NoSource, NotCopied, OSError.

    same_processor: the source has unpacked the packages for its own architecture.
    """
    address, deadline = addresses.join(*source), time.monotonic() + WAIT_SECONDS
    _log.info("waiting for the model's source", address=address)
    logged_causes = set()
    while not _is_whole(to):
        for path in to.iterdir():  # of a broken transfer
            shutil.rmtree(path) if path.is_dir() else path.unlink()
        cause = _try_copy(source, to, credentials, same_processor=same_processor)
        if (to / COMPLETE).exists():
            return
        if time.monotonic() >= deadline:
            raise NoSource(
                f"the model's source at {address} has sent no copy for {WAIT_SECONDS:.0f} s ({cause}); this "
                f"pod tries again; see `kubectl describe pods -l {model_sources.SERVER_LABEL}` in its "
                "namespace"
            )
        if cause not in logged_causes:
            logged_causes.add(cause)
            _log.info("no copy from the model's source yet", address=address, error=cause)
        time.sleep(RETRY_SECONDS)


def _is_whole(copy: pathlib.Path) -> bool:
    if not (copy / COMPLETE).exists():
        return False
    is_whole = (copy / COMPLETE).read_bytes() == _describe(copy)
    if not is_whole:
        _log.warning("the copy is damaged, and is fetched again", path=str(copy))
    return is_whole


def _describe(copy: pathlib.Path) -> bytes:
    """Return the digests of the model's files, and the size of the packages, which are too large to hash."""
    lines = []
    for path in sorted(filter(pathlib.Path.is_file, copy.glob("[!.]*"))):
        with path.open("rb") as file:
            lines.append(hashlib.file_digest(file, "sha256").hexdigest())
    packages = (path.lstat() for path in (copy / model_sources.ENVIRONMENT).rglob("*"))
    lines.append(str(sum(status.st_size for status in packages if stat.S_ISREG(status.st_mode))))
    return "\n".join(lines).encode()


def _try_copy(
    source: tuple[str, int], to: pathlib.Path, credentials: pathlib.Path, *, same_processor: bool
) -> str:
    """Ask the source once. Return how the attempt has ended, for the case that the copy is not complete."""
    context = copy_credentials.load_context(credentials, server_side=False)
    try:
        with socket.create_connection(source, CONNECT_SECONDS) as plain:
            plain.settimeout(SILENCE_SECONDS)
            connection = context.wrap_socket(plain)
    except OSError as error:
        return f"no connection: {error}"
    try:
        with connection, io.BufferedReader(_TimedReader(connection)) as answer:
            _unpack(answer, to, same_processor=same_processor)
    except _BROKEN_TRANSFER as error:
        return f"the transfer broke: {error}"
    return "the transfer ended early"


def _unpack(answer: BinaryIO, to: pathlib.Path, *, same_processor: bool) -> None:
    line = answer.readline(MAXIMUM_LINE_BYTES)
    if not line.endswith(b"\n"):
        return
    processor = line.decode(errors="replace").strip()
    if same_processor and processor != platform.machine():
        raise NotCopied(
            f"the app's packages are for {processor}, and this node has {platform.machine()}; choose one "
            "kind of node with nodeSelector in the hub's pod defaults"
        )
    with tarfile.open(fileobj=answer, mode="r|", bufsize=BLOCK_BYTES) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # from Python 3.11.4 on
        archive.extractall(to, _list_members(archive, to))  # noqa: S202
        is_complete = any(member.name == COMPLETE for member in archive.getmembers())
    if is_complete:
        durable.sync_directory(to)
        durable.replace(to / COMPLETE, _describe(to))


def _list_members(archive: tarfile.TarFile, to: pathlib.Path) -> Iterator[tarfile.TarInfo]:
    """Each member is checked after the earlier ones are unpacked, because they may be links."""
    for member in archive:
        if member.name != COMPLETE:
            yield _check_member(member, to)


def _check_member(member: tarfile.TarInfo, to: pathlib.Path) -> tarfile.TarInfo:
    """Return a member without its owner and special modes, or raise NotCopied if it leads out of `to`.

    Before Python 3.11.4, tarfile has no filter that does this.
    """
    paths = [to / member.name]
    if member.issym():
        paths.append((to / member.name).parent / member.linkname)
    elif member.islnk():
        paths.append(to / member.linkname)
    root = to.resolve()
    stays_inside = ".." not in member.name.split("/") and all(
        pathlib.Path(os.path.realpath(path)).is_relative_to(root) for path in paths
    )
    is_ordinary = member.isreg() or member.isdir() or member.issym() or member.islnk()
    if not (stays_inside and is_ordinary):
        raise NotCopied(
            f"the model's source has sent {member.name!r}, which is a special file or leads out of the "
            "copy; remove it from the PVC"
        )
    member.mode &= 0o755
    member.uid, member.gid, member.uname, member.gname = os.getuid(), os.getgid(), "", ""
    return member


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m federation.serving.copying")
    parser.add_argument("--last-words", type=pathlib.Path, default=pathlib.Path(interface.TERMINATION_LOG))
    roles = parser.add_subparsers(dest="role", required=True)
    sending, receiving = roles.add_parser("send"), roles.add_parser("receive")
    sending.add_argument("--model", type=pathlib.Path, required=True)
    sending.add_argument("--environment", type=pathlib.Path)
    sending.add_argument("--listen", type=addresses.split, required=True)
    receiving.add_argument("--source", type=addresses.split, required=True)
    receiving.add_argument("--to", type=pathlib.Path, required=True)
    receiving.add_argument("--same-processor", action="store_true")
    for role in (sending, receiving):
        role.add_argument("--credentials", type=pathlib.Path, default=str(model_sources.CREDENTIALS))
    options = parser.parse_args(arguments)
    parent_death.exit_on_sigterm()
    logs.configure("model-copy")
    exit_code = 1
    try:
        if options.role == "receive":
            receive(options.source, options.to, options.credentials, same_processor=options.same_processor)
            return 0
        with Sender(options.listen, options.model, options.environment, options.credentials) as sender:
            sender.serve_forever()
        message = sender.failure
    except NoSource as error:
        message, exit_code = str(error), model_sources.NO_SOURCE_EXIT_CODE
    except NotCopied as error:
        message = str(error)
    except OSError as error:
        message = f"the model cannot be copied: {error}"
    _log.error("model not copied", error=message)
    with contextlib.suppress(OSError):
        options.last_words.write_text(message)
    return exit_code


if __name__ == "__main__":
    sys.exit(main())
