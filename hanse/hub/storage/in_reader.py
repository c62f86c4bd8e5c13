"""Lists and deletes what a claim has. It runs in the pod that mounts the claim, and prints JSON.

The command sends this file's text to images of any version, so it imports only the standard library.

    list MOUNT DIRECTORY        the models below DIRECTORY, the journals, and the free space
    delete MOUNT DIRECTORY...   each is a model's or a journal's directory
"""

from __future__ import annotations

import fcntl
import json
import re
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

CARD = "card.json"
JOURNALS = ".journals"
JOURNAL_LOCK = "lock"
VERSION = re.compile(r"[0-9]{1,9}(-[0-9]{1,9})?")


def listing(mount: Path, directory: Path) -> dict[str, Any]:
    models = [
        {
            "training": card.parent.parent.name,
            "version": card.parent.name,
            "bytes": _size(card.parent),
            "storedAt": card.stat().st_mtime,
        }
        for card in sorted(directory.glob(f"*/*/{CARD}"))
        if VERSION.fullmatch(card.parent.name)
    ]
    journals = {path.name: _size(path) for path in sorted(mount.glob(f"{JOURNALS}/*")) if path.is_dir()}
    usage = shutil.disk_usage(mount)
    return {"models": models, "journals": journals, "freeBytes": usage.free, "totalBytes": usage.total}


def _size(directory: Path) -> int:
    total = 0
    for path in directory.rglob("*"):
        try:
            total += path.lstat().st_size if not path.is_dir() else 0
        except FileNotFoundError:  # a running training has replaced it
            continue
    return total


def delete(mount: Path, directories: Sequence[Path]) -> dict[str, Any]:
    """Return `kept`: the journals that a process still writes."""
    kept = []
    for directory in directories:
        if not directory.is_dir():
            continue
        if not directory.resolve().is_relative_to(mount.resolve()):
            sys.exit(f"{directory} leads out of the PVC")
        if directory.parent.name == JOURNALS and _is_locked(directory / JOURNAL_LOCK):
            kept.append(directory.name)
            continue
        (directory / CARD).unlink(missing_ok=True)  # first, so that a partly deleted model does not count
        shutil.rmtree(directory)
    return {"kept": kept}


def _is_locked(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            fcntl.lockf(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    except FileNotFoundError:
        pass
    return False


def main(arguments: Sequence[str]) -> None:
    mount, *directories = map(Path, arguments[1:])
    result = listing(mount, directories[0]) if arguments[0] == "list" else delete(mount, directories)
    sys.stdout.write(json.dumps(result))


if __name__ == "__main__":
    main(sys.argv[1:])
