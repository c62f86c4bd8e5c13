"""Checks in an init container with the agent's image that a dataset's folder has files.

The kubelet creates a `subPath` that does not exist, so a mistyped folder looks like an empty dataset.
"""

from __future__ import annotations

import argparse
import os
import pathlib
import sys
from collections.abc import Sequence

from federation.api.statuses import reasons
from federation.runtime import interface

_MESSAGE = (
    "the dataset's folder is missing or empty; ask the edge's owner to upload the files, or to fix "
    "spec.volume.persistentVolumeClaimFolder.subPath"
)


def check(folder: pathlib.Path, termination_log: pathlib.Path) -> int:
    """Return the container's exit code, and write the cause of a failure to the termination log."""
    try:
        with os.scandir(folder) as entries:
            if any(entries):
                return 0
    except OSError:  # an app can open known files in a folder that it may not list
        return 0
    reason = reasons.ClusterReason.DATASET_UNAVAILABLE
    termination_log.write_text(interface.termination_message(reason, _MESSAGE))
    return 1


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m edge_agent.client.folder_check")
    parser.add_argument("--folder", type=pathlib.Path, required=True, help="where the dataset is mounted")
    parser.add_argument("--termination-log", type=pathlib.Path, default=str(interface.TERMINATION_LOG))
    arguments = parser.parse_args(argv)
    return check(arguments.folder, arguments.termination_log)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
