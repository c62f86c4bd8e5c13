"""Copies a model and its app's packages from the pod that mounts their claim to a model server's pod.

    python -m federation.serving.copying send --model DIR [--environment DIR] --listen HOST:PORT
    python -m federation.serving.copying receive --source HOST:PORT --to DIR

`model_sources` says why. The copy is one tar stream over HTTP, whose last member is COMPLETE. Pods of two
versions of Hanse meet in an upgrade, so the stream's form must not change.
"""

from __future__ import annotations

import argparse
import contextlib
import hmac
import http
import http.client
import http.server
import io
import os
import pathlib
import platform
import shutil
import stat
import sys
import tarfile
import time
from collections.abc import Sequence

from federation.runtime import interface
from federation.serving import model_sources
from federation.system import parent_death
from federation.telemetry import logs
from federation.wire import addresses

_log = logs.get_logger(__name__)

COMPLETE = ".complete"
"""Without it, a stream that breaks between two files would look whole."""
PROCESSOR_HEADER = "Hanse-Processor"

CONNECT_SECONDS = 2.0
SILENCE_SECONDS = 60.0
"""After how long without a byte a transfer counts as broken."""
RETRY_SECONDS = 0.5
WAIT_SECONDS = 600.0
"""After how long no further attempt begins. Kubernetes takes six minutes to detach a lost node's disk."""
BLOCK_BYTES = 2**20

_BROKEN_TRANSFER = (ConnectionError, TimeoutError, http.client.HTTPException, tarfile.ReadError)


class NotCopied(Exception):
    """A further attempt would fail too. The text has the cause and the next step."""


class NoSource(Exception):
    """The source has sent no whole copy in time. It may still do so later."""


class Sender(http.server.ThreadingHTTPServer):
    """Sends one model to each caller. It ends if it cannot read a file, with the cause in `failure`."""

    def __init__(
        self, address: tuple[str, int], model: pathlib.Path, environment: pathlib.Path | None, password: str
    ) -> None:
        super().__init__(address, _Request)
        self.model, self.environment, self.password = model, environment, password
        self.failure = ""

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


class _Request(http.server.BaseHTTPRequestHandler):
    server: Sender
    timeout = SILENCE_SECONDS

    def do_GET(self) -> None:
        """Send the copy at `/PASSWORD`. Each other path gets an empty answer, for the probes of kubelet."""
        self.send_response(http.HTTPStatus.OK)
        self.send_header(PROCESSOR_HEADER, platform.machine())
        self.end_headers()
        if not hmac.compare_digest(self.path.encode(), f"/{self.server.password}".encode()):
            return
        try:
            self.server.write_archive(self.wfile)
        except (ConnectionError, TimeoutError):
            pass  # the receiver asks again
        except OSError as error:
            self.server.failure = f"the model or its packages cannot be read from their claim: {error}"
            self.server.shutdown()

    def log_message(self, format: str, *args: object) -> None:
        """The server's pods run an app, whose requests must not reach a log."""


def receive(
    source: tuple[str, int], to: pathlib.Path, password: str, *, same_processor: bool = False
) -> None:
    """Copy into a directory, and try again for WAIT_SECONDS. Raises: NoSource, NotCopied, OSError.

    same_processor: the source has unpacked the packages for its own kind of processor.
    """
    address, deadline = addresses.join(*source), time.monotonic() + WAIT_SECONDS
    _log.info("waiting for the model's source", address=address)
    logged_causes = set()
    while not (to / COMPLETE).exists():
        for path in to.iterdir():  # of a broken transfer
            shutil.rmtree(path) if path.is_dir() else path.unlink()
        cause = _try_copy(source, to, password, same_processor=same_processor)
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


def _try_copy(source: tuple[str, int], to: pathlib.Path, password: str, *, same_processor: bool) -> str:
    """Ask the source once. Return how the attempt has ended, for the case that the copy is not complete."""
    with contextlib.closing(http.client.HTTPConnection(*source, CONNECT_SECONDS)) as connection:
        try:
            connection.connect()
        except OSError as error:
            return f"no connection: {error}"
        try:
            connection.sock.settimeout(SILENCE_SECONDS)
            connection.request("GET", f"/{password}")
            with connection.getresponse() as answer:
                _unpack(answer, to, same_processor=same_processor)
        except _BROKEN_TRANSFER as error:
            return f"the transfer broke: {error}"
    return "the transfer ended early"


def _unpack(answer: http.client.HTTPResponse, to: pathlib.Path, *, same_processor: bool) -> None:
    processor = answer.getheader(PROCESSOR_HEADER)
    if same_processor and processor != platform.machine():
        raise NotCopied(
            f"the app's packages are for {processor}, and this node has {platform.machine()}; choose one "
            "kind of node with nodeSelector in the hub's pod defaults"
        )
    with tarfile.open(fileobj=answer, mode="r|", bufsize=BLOCK_BYTES) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # from Python 3.11.4 on
        # Each member is checked after the earlier ones are unpacked, because they may be links.
        archive.extractall(to, (_check_member(member, to) for member in archive))  # noqa: S202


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
            "copy; remove it from the claim"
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
        role.add_argument("--password", default="")
    options = parser.parse_args(arguments)
    parent_death.exit_on_sigterm()
    logs.configure("model-copy")
    exit_code = 1
    try:
        if options.role == "receive":
            receive(options.source, options.to, options.password, same_processor=options.same_processor)
            return 0
        with Sender(options.listen, options.model, options.environment, options.password) as sender:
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
