"""Prepares a service's PVC before an app evaluates a model, as an init container in the agent's image.

    python -m edge_agent.client.model_directories ROOT --create NAME [--mount-points NAME ...]
        [--delete NAME ...]

The app may write only the directory of the version that it evaluates. So this program creates that directory,
and deletes those of the versions that the agent no longer needs.

Stored models are mounted inside the new directory. The container runtime would create their mount points as
root, which an NFS export refuses if it squashes root, so this program creates them too.
"""

from __future__ import annotations

import argparse
import os
import pathlib
import shutil
import stat
import sys
from collections.abc import Sequence


def prepare(root: pathlib.Path, created: str, mount_points: Sequence[str], deleted: Sequence[str]) -> None:
    """Raises: OSError if the new directory cannot be created."""
    for name in deleted:
        try:
            _delete(root / name)
        except OSError as error:  # the next evaluation tries again
            sys.stderr.write(f"{name} was not deleted: {error}\n")
    (root / created).mkdir(exist_ok=True)
    for name in mount_points:
        path = root / created / name
        if path.is_symlink() or path.is_file():  # an earlier app has left it
            path.unlink()
        path.mkdir(exist_ok=True)


def _delete(path: pathlib.Path) -> None:
    if path.is_symlink() or not path.is_dir():
        path.unlink(missing_ok=True)
        return
    _make_writable(path)
    for parent, directories, _ in os.walk(path):
        for name in directories:
            _make_writable(pathlib.Path(parent, name))
    shutil.rmtree(path)


def _make_writable(directory: pathlib.Path) -> None:
    """Undo an app's chmod. A leftover mount point belongs to the container runtime, but it is empty."""
    status = directory.lstat()
    if stat.S_ISDIR(status.st_mode) and status.st_uid == os.getuid():
        directory.chmod(stat.S_IRWXU)


def _parse_name(text: str) -> str:
    if text in ("", ".", "..") or "/" in text:
        raise argparse.ArgumentTypeError(f"{text!r} is not the name of a directory")
    return text


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(prog="python -m edge_agent.client.model_directories")
    parser.add_argument("root", type=pathlib.Path)
    parser.add_argument("--create", type=_parse_name, required=True)
    parser.add_argument("--mount-points", type=_parse_name, nargs="*", default=[])
    parser.add_argument("--delete", type=_parse_name, nargs="*", default=[])
    options = parser.parse_args(arguments)
    prepare(options.root, options.create, options.mount_points, options.delete)


if __name__ == "__main__":
    main()
