"""Receives files from `hanse datasets upload` in a pod that mounts the claim.

The pod runs this file's text, with any image that contains Python, so it imports nothing but Python's own
modules. Every answer is one line of JSON on standard output.

1. The first line of the input lists all files as [path, bytes]. The answer names those that exist.
2. Then follows each file that the sender still wants to send: a line with `path`, `size` and `replace`, and
   its bytes. A file gets its name once it is complete.
3. The line `null` ends the input.

Before that, another pod, which changes nothing in the claim, answers with `describe_root`.
"""

import hashlib
import json
import os
import pathlib
import shutil
import signal
import stat
import sys
import time
from typing import BinaryIO, TextIO

BLOCK_BYTES = 1 << 20
TEMPORARY = ".hanse-upload-"
STALE_SECONDS = 3600.0
"""After this time without a change, an incomplete file belongs to an upload that was interrupted."""
ALIVE = pathlib.Path("/tmp")  # noqa: S108
"""The pod ends when this directory has not been touched for some time; see `wait`."""


def describe_root(root: pathlib.Path) -> dict[str, object]:
    """Return what decides whether a pod's fsGroup would change files: the root's group, mode and content."""
    try:
        # A new ext4 file system has lost+found.
        is_empty = all(entry.name == "lost+found" for entry in root.iterdir())
    except PermissionError:
        is_empty = False
    status = root.stat()
    return {"group": status.st_gid, "mode": stat.S_IMODE(status.st_mode), "is_empty": is_empty}


def receive(source: BinaryIO, answers: TextIO, root: pathlib.Path) -> None:
    """Serve one upload into a directory. Raises: OSError."""

    def answer(**words: object) -> None:
        answers.write(json.dumps(words) + "\n")
        answers.flush()

    listed = json.loads(source.readline())
    for staging in {_find_staging(root, path) for path, _ in listed} | {root}:
        for left in staging.glob(f"{TEMPORARY}*"):
            if time.time() - left.stat().st_mtime > STALE_SECONDS:
                left.unlink()
    present = {}
    for path, size in listed:
        target = root / path
        if os.path.lexists(target):
            is_same_size = target.is_file() and target.stat().st_size == size
            present[path] = digest(target) if is_same_size else ""
    answer(present=present, free=shutil.disk_usage(root).free)
    while (request := json.loads(source.readline() or "null")) is not None:
        _receive_file(source, root, request["path"], request["size"], replace=request["replace"])
        answer(done=request["path"])


def digest(file: pathlib.Path) -> str:
    """Return a file's SHA-256."""
    hasher = hashlib.sha256()
    with file.open("rb") as stream:
        while block := stream.read(BLOCK_BYTES):
            hasher.update(block)
            touch()
    return hasher.hexdigest()


def _find_staging(root: pathlib.Path, path: str) -> pathlib.Path:
    """Return where a file stays until it is complete. The owner may have opened only one folder to us."""
    directories = [root / parent for parent in reversed(pathlib.PurePath(path).parents)]
    return next((directory for directory in directories if os.access(directory, os.W_OK)), root)


def _receive_file(source: BinaryIO, root: pathlib.Path, path: str, size: int, *, replace: bool) -> None:
    place = root / path
    incoming = _find_staging(root, path) / f"{TEMPORARY}{os.getpid()}-{time.time_ns()}"
    try:
        with incoming.open("xb") as stream:
            while size:
                block = source.read(min(BLOCK_BYTES, size))
                if not block:
                    raise OSError(f"the connection ended in the middle of {path}")
                stream.write(block)
                size -= len(block)
                touch()
            stream.flush()
            os.fsync(stream.fileno())
        place.parent.mkdir(parents=True, exist_ok=True)
        if os.path.lexists(place) and not replace:
            raise FileExistsError(f"{path} was created during the upload, but not by it")
        incoming.replace(place)
    finally:
        incoming.unlink(missing_ok=True)


def touch() -> None:
    """Keep the pod alive."""
    os.utime(ALIVE)


def wait(idle_seconds: float) -> None:
    """Return when nothing has been received for some time, so that a forgotten pod ends by itself."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # a container's first process would ignore it
    touch()
    while time.time() - ALIVE.stat().st_mtime < idle_seconds:
        time.sleep(1)


def main() -> None:
    """Wait as the pod's main process, describe the claim, or serve one upload."""
    task, argument = sys.argv[1:]
    if task == "wait":
        wait(float(argument))
        return
    try:
        if task == "describe":
            sys.stdout.write(json.dumps(describe_root(pathlib.Path(argument))) + "\n")
            return
        receive(sys.stdin.buffer, sys.stdout, pathlib.Path(argument))
    except OSError as error:
        failure = {"failed": error.strerror or str(error), "is_denied": isinstance(error, PermissionError)}
        sys.stdout.write(json.dumps(failure) + "\n")
        sys.stdout.flush()
        # If the connection ended with unread input, the answer could be lost.
        while sys.stdin.buffer.read(BLOCK_BYTES):
            pass


if __name__ == "__main__":
    main()
