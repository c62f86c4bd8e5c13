"""Prints the audit log on the gate's volume, for `hanse audit` outside the cluster.

    python -m federation.audit VOLUME

The first line is the head as JSON, or null. The log's lines follow.
"""

import dataclasses
import json
import pathlib
import sys

from federation.audit import files

if __name__ == "__main__":
    directory = pathlib.Path(sys.argv[1], "state", files.DIRECTORY)
    head = files.head_in(directory)
    sys.stdout.buffer.write(json.dumps(head and dataclasses.asdict(head)).encode() + b"\n")
    sys.stdout.buffer.writelines(files.lines(files.segments(directory) if directory.exists() else []))
