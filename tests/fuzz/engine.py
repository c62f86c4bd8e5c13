"""Fuzzes one target in this process: python -m tests.fuzz.engine TARGET DIRECTORY SECONDS

A fault does not end the run. The first input that shows it is saved as DIRECTORY/fault-*, with a text beside
it. libFuzzer itself saves an input that kills the process or never returns.
"""

from __future__ import annotations

import hashlib
import importlib
import pathlib
import random
import resource
import sys
import time
import traceback
from collections.abc import Callable

import atheris

from tests.fuzz import inputs, mutations

SLOW_SECONDS = 2.0
"""CPU time for one input. Instrumented code is about ten times slower than usual."""

GROWTH_BYTES = 64 * 1024**2
"""By how much one input may raise the peak of the process's memory."""

HANG_SECONDS = 60
_PACKAGES = ("coordinator", "edge_agent", "federation", "hanse")


def judged(read: Callable[[list[bytes]], object], directory: pathlib.Path) -> Callable[[bytes], None]:
    def save(signature: str, description: str, content: bytes) -> None:
        path = directory / f"fault-{hashlib.sha256(signature.encode()).hexdigest()[:8]}"
        if not path.exists():
            path.write_bytes(content)
            path.with_suffix(".txt").write_text(description, errors="replace")

    def execute(content: bytes) -> None:
        began, peak_bytes = time.process_time(), _peak_bytes()
        try:
            read(inputs.split(content))
        except Exception as error:
            frames = traceback.extract_tb(error.__traceback__)[-3:]
            places = [(frame.filename, frame.lineno) for frame in frames]
            save(f"{type(error)} {places}", traceback.format_exc(), content)
        if (seconds := time.process_time() - began) > SLOW_SECONDS:
            save(f"slow {int(seconds).bit_length()}", f"{len(content)} bytes took {seconds:.1f} s", content)
        if (growth := _peak_bytes() - peak_bytes) > GROWTH_BYTES:
            save(f"growth {growth}", f"{len(content)} bytes took {growth:,} bytes of memory", content)

    return execute


def _peak_bytes() -> int:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


def _mutate(content: bytes, maximum_bytes: int, seed: int) -> bytes:
    def change_bytes(part: bytes) -> bytes:
        return bytes(atheris.Mutate(part, len(part) + 64))

    return mutations.mutate(content, random.Random(seed), change_bytes)[:maximum_bytes]


def main(name: str, directory: pathlib.Path, seconds: int) -> None:
    with atheris.instrument_imports(include=_PACKAGES):
        target = importlib.import_module(f"tests.fuzz.targets.{name}")
    corpus = directory / "corpus"
    corpus.mkdir(exist_ok=True)
    for number, parts in enumerate(target.seeds()):
        target.read(parts)  # what the first call imports and caches is no growth
        (corpus / f"seed-{number}").write_bytes(inputs.join(parts))
    options = {
        "max_total_time": seconds,
        "max_len": inputs.MAXIMUM_BYTES,
        "timeout": HANG_SECONDS,
        "artifact_prefix": f"{directory}/fault-",
        "report_slow_units": HANG_SECONDS,
        "entropic_scale_per_exec_time": 1,
        "print_final_stats": 1,
        "close_fd_mask": 3,
    }
    arguments = [name, str(corpus), *(f"-{option}={value}" for option, value in options.items())]
    atheris.Setup(arguments, judged(target.read, directory), custom_mutator=_mutate)
    atheris.Fuzz()


if __name__ == "__main__":
    main(sys.argv[1], pathlib.Path(sys.argv[2]), int(sys.argv[3]))
