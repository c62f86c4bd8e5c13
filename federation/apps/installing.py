"""Builds an app's environment from blobs: unpacks its wheels, copies its files, and compiles the modules.

No code of a package runs. Each blob's size and hash are checked before it is unpacked. `environment`
describes the result.

Each wheel is unpacked and compiled in a directory of its own as soon as it has arrived, on all processors.
The directories are then joined in the lock's order, so the result does not depend on which was faster.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import hashlib
import os
import pathlib
import stat
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from typing import BinaryIO

from federation.api import sentences
from federation.apps import bundle, environment, errors, fetch_progress, wheel_files
from federation.apps import contents as app_contents
from federation.apps import lock as locks
from federation.system import durable, operating_system

MAXIMUM_FILES = 300_000  # in all wheels; TensorFlow has 15,000
MAXIMUM_UNPACKED_BYTES = 40 * 10**9  # of all wheels; torch with CUDA has 7 GB
COMPILE_LIMIT_SECONDS = 300.0  # for one batch
MODULES_IN_A_BATCH = 200
MAXIMUM_WORKERS = 8
"""Each may run a compiler, and the pod that builds at an edge has 1 GiB."""

Fetch = Callable[[Callable[[locks.Blob], None]], None]
"""Brings the blobs, and passes each to its argument when it is in place."""


def build(
    contents: app_contents.Contents,
    blobs: pathlib.Path,
    directory: pathlib.Path,
    *,
    maximum_unpacked_bytes: int = MAXIMUM_UNPACKED_BYTES,
    synced: bool = True,
    fetch: Fetch | None = None,
    show: Callable[[str], None] = lambda _: None,
) -> None:
    """Build an environment. The directory appears when it is complete, and a failure leaves nothing.

    blobs: a directory with each of `contents.blobs`, named by its SHA-256 in hexadecimal digits.
    directory: its parent must exist. Only one process may build it at a time. All users can read it.
    synced: the environment also survives a power failure.
    fetch: brings the blobs that are still missing. show: gets the progress after that, once a second.

    Modules are compiled only if this process is the Python of `contents`.

    Raises: InvalidBlob; OSError, for example if the disk is full.
    """
    with durable.replacing(directory) as fresh:
        (fresh / environment.PREFIX / environment.site_packages(contents.python)).mkdir(parents=True)
        with contextlib.closing(_Unpacking(contents, blobs, fresh, maximum_unpacked_bytes)) as unpacking:
            if fetch is not None:
                fetch(unpacking.start)
            unpacking.finish(show)
        copying = fetch_progress.Counter("copying the app's files", 0, contents.file_bytes, show)
        for file in contents.files:
            _copy(blobs, file, fresh / environment.FILES, copying)
        for model in contents.models:
            _add_model(blobs, model, fresh / environment.MODELS, copying)
        show("writing the app's packages and files to the disk")
        _make_readable(fresh)
        if synced:
            operating_system.sync_tree(fresh)
    if synced:
        durable.sync(directory.parent)


class _Unpacking:
    """Unpacks and compiles wheels in threads. zlib, hashes and the compilers run beside the interpreter."""

    def __init__(
        self, contents: app_contents.Contents, blobs: pathlib.Path, fresh: pathlib.Path, maximum_bytes: int
    ) -> None:
        self._python, self._blobs, self._maximum_bytes = contents.python, blobs, maximum_bytes
        self._prefix = fresh / environment.PREFIX
        self._parts = {package.wheels[0]: fresh / f".{package.name}" for package in contents.packages}
        self._threads = concurrent.futures.ThreadPoolExecutor(min(os.cpu_count() or 1, MAXIMUM_WORKERS))
        self._wheels: dict[locks.Blob, concurrent.futures.Future[None]] = {}
        self._batches: list[tuple[int, concurrent.futures.Future[None]]] = []
        self._read_bytes = dict.fromkeys(self._parts, 0)
        self._lock, self._files, self._bytes, self._is_closed = threading.Lock(), 0, 0, False

    def start(self, blob: locks.Blob) -> None:
        if blob in self._parts and blob not in self._wheels:
            self._wheels[blob] = self._threads.submit(self._unpack, blob)

    def finish(self, show: Callable[[str], None]) -> None:
        for wheel in self._parts:
            self.start(wheel)
        done, total = sum(self._read_bytes.values()), sum(wheel.size for wheel in self._parts)
        counter = fetch_progress.Counter("unpacking the app's packages", done, total, show)
        for future in self._wheels.values():
            while concurrent.futures.wait([future], 1.0).not_done:
                counter.reach(sum(self._read_bytes.values()))
            future.result()
        waiting = [(count, future) for count, future in self._batches if not future.done()]
        total = sum(count for count, _ in self._batches)
        done = total - sum(count for count, _ in waiting)
        counter = fetch_progress.Counter("compiling the app's packages", done, total, show, unit="files")
        for count, future in waiting:
            while concurrent.futures.wait([future], 1.0).not_done:
                counter.advance(0)
            counter.advance(count)
        for wheel, part in self._parts.items():
            try:
                _move_into(part, self._prefix)
            except wheel_files.CLASHES as error:
                raise wheel_files.unusable(wheel.name, error) from error

    def close(self) -> None:
        self._is_closed = True
        self._threads.shutdown(cancel_futures=True)

    def _unpack(self, wheel: locks.Blob) -> None:
        def admit(files: int, size: int) -> None:
            with self._lock:
                self._files, self._bytes = self._files + files, self._bytes + size
            if self._files > MAXIMUM_FILES or self._bytes > self._maximum_bytes:
                raise errors.InvalidBlob(
                    f"with {wheel.name}, the app's packages unpack to more than {MAXIMUM_FILES} files or "
                    f"{sentences.size(self._maximum_bytes)}; remove a dependency of the app"
                )

        def on_file() -> None:
            if self._is_closed:
                raise concurrent.futures.CancelledError
            self._read_bytes[wheel] = stream.tell()

        part = self._parts[wheel]
        with verified(self._blobs, wheel) as stream:
            wheel_files.install(stream, wheel.name, part, self._python, admit=admit, on_file=on_file)
        self._read_bytes[wheel] = wheel.size
        if self._python == "{}.{}".format(*sys.version_info[:2]):
            # No app imports the tests of a package, which are more than half of the code of pandas and scipy.
            modules = [path for path in part.rglob("*.py") if "tests" not in path.relative_to(part).parts]
            for first in range(0, len(modules), MODULES_IN_A_BATCH):
                batch = modules[first : first + MODULES_IN_A_BATCH]
                self._batches.append((len(batch), self._threads.submit(_compile, batch)))


def _move_into(source: pathlib.Path, target: pathlib.Path) -> None:
    """Move a directory's content into another. As with pip, a later wheel's file replaces an earlier one."""
    for child in list(source.iterdir()):
        if child.is_dir() and (target / child.name).is_dir():
            _move_into(child, target / child.name)
        else:
            child.replace(target / child.name)
    source.rmdir()


@contextlib.contextmanager
def verified(blobs: pathlib.Path, blob: locks.Blob) -> Iterator[BinaryIO]:
    """Yield a blob's file, at its beginning, after a check of its size and hash. Raises: InvalidBlob."""
    path = blobs / blob.sha256
    if not path.is_file():
        raise errors.InvalidBlob(f"{bundle.shown(blob.name)} of the app's lock is missing in {blobs}")
    with path.open("rb") as stream:
        is_whole = os.fstat(stream.fileno()).st_size == blob.size
        if not is_whole or hashlib.file_digest(stream, "sha256").hexdigest() != blob.sha256:
            raise errors.InvalidBlob(
                f"{bundle.shown(blob.name)} has another hash than the app's lock says; remove {path}, so "
                "that it is fetched again"
            )
        stream.seek(0)
        yield stream


def _copy(
    blobs: pathlib.Path, file: locks.Blob, directory: pathlib.Path, counter: fetch_progress.Counter
) -> None:
    path = directory / file.name
    path.parent.mkdir(parents=True, exist_ok=True)
    with verified(blobs, file) as source, path.open("xb") as target:
        while block := source.read(1024 * 1024):
            counter.advance(target.write(block))
    path.chmod(0o444)


def _add_model(
    blobs: pathlib.Path, model: locks.Model, cache: pathlib.Path, counter: fetch_progress.Counter
) -> None:
    repository = cache / f"models--{model.name.replace('/', '--')}"
    for file in model.files:
        _copy(blobs, file, repository / "snapshots" / model.commit, counter)
    # `from_pretrained` without a revision asks for main.
    for revision in {model.revision} if model.revision.startswith("main/") else {model.revision, "main"}:
        reference = repository / "refs" / revision
        reference.parent.mkdir(parents=True, exist_ok=True)
        reference.write_text(model.commit)


def _compile(modules: list[pathlib.Path]) -> None:
    """Compile in a child, whose memory is freed. A module that is not compiled still works."""
    options = ("-q", "--invalidation-mode", "unchecked-hash")
    with contextlib.suppress(subprocess.TimeoutExpired):
        subprocess.run(
            [sys.executable, "-I", "-S", "-m", "compileall", *options, *modules],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            timeout=COMPILE_LIMIT_SECONDS,
        )


def _make_readable(directory: pathlib.Path) -> None:
    """Undo the umask, because a client runs as another user than the builder."""
    for parent, _, names in os.walk(directory):
        pathlib.Path(parent).chmod(0o755)
        for path in (pathlib.Path(parent, name) for name in names):
            if (mode := stat.S_IMODE(path.stat().st_mode)) & 0o444 != 0o444:
                path.chmod(mode | 0o444)
