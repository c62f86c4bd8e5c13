"""Compiles modules for an image, which is read-only and cannot do that later.

The image's own Python does it, so the result does not depend on the Python that runs Hanse.
"""

from __future__ import annotations

import concurrent.futures
import subprocess
from collections.abc import Sequence
from pathlib import Path

PROCESSES = 4


def compile_all(directory: Path, prefix: str, base: Path) -> None:
    """Compile the modules under `directory`, whose path in the image is `prefix`.

    base: the files of the base layer. Raises: OSError or CalledProcessError if its Python does not start.
    """
    loader = next(base.glob("usr/lib/*-linux-gnu/ld-linux*"))
    python = [loader, "--library-path", loader.parent, next(base.glob("usr/bin/python3.[0-9]*")), "-SPB"]
    variables = {"PYTHONHOME": str(base / "usr"), "PYTHONHASHSEED": "0", "PYTHONUTF8": "1"}
    subprocess.run([*map(str, python), "-c", "import compileall"], env=variables, check=True)
    options = ["-qq", "--invalidation-mode", "unchecked-hash", "-s", str(directory), "-p", prefix, "-i", "-"]

    def compile_files(files: Sequence[Path]) -> None:
        subprocess.run(
            [*map(str, python), "-m", "compileall", *options],
            input=b"\n".join(map(bytes, files)),
            env=variables,
            capture_output=True,
            check=False,  # its exit status counts templates that are not meant to be compiled
        )

    # A link can lead to the host's files, as that of sitecustomize.py does.
    modules = sorted(path for path in directory.rglob("*.py") if not path.is_symlink())
    shares = [modules[first::PROCESSES] for first in range(min(PROCESSES, len(modules)))]
    with concurrent.futures.ThreadPoolExecutor(PROCESSES) as threads:
        list(threads.map(compile_files, shares))
