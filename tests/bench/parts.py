"""A part of the benchmark, and what it records.

To add a part, write a module with `PART = parts.Part(...)` and list it in `__main__.PARTS`. `growth` is a
short example. Each part has a section in the manual, so write its method into `methods`.
"""

from __future__ import annotations

import contextlib
import dataclasses
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path

from tests.bench import figures


@dataclasses.dataclass
class Run:
    """One measurement of a part.

    quick: in a size that only shows whether the part works.
    is_disturbed: the machine had other work before or after it.
    """

    quick: bool = False
    machine: dict[str, str] = dataclasses.field(default_factory=dict)
    targets: list[figures.Target] = dataclasses.field(default_factory=list)
    tables: list[list[list[str]]] = dataclasses.field(default_factory=list)
    failures: list[str] = dataclasses.field(default_factory=list)
    is_disturbed: bool = False

    @contextlib.contextmanager
    def step(self, title: str) -> Iterator[Path]:
        """Yield the path of a temporary directory that does not exist yet. An error ends only this step."""
        began = time.monotonic()
        print(f"  {title} ...", end=" ", file=sys.stderr, flush=True)
        try:
            with tempfile.TemporaryDirectory(prefix="hanse-bench-", ignore_cleanup_errors=True) as directory:
                yield Path(directory) / "run"
        except Exception as error:
            self.failures.append(f"{title}: {type(error).__name__}: {error}")
            print(f"failed: {error!r}", file=sys.stderr)
        else:
            print(f"{time.monotonic() - began:.0f} s", file=sys.stderr)

    def target(
        self, text: str, limit: float, value: float | None, unit: str, *, at_least: bool = False
    ) -> None:
        self.targets.append(figures.Target(text, limit, value, unit, at_least))

    def table(self, header: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
        if cells := [list(map(str, row)) for row in rows]:
            self.tables.append([list(header), *cells])

    @property
    def has_figures(self) -> bool:
        return bool(self.tables) or any(target.value is not None for target in self.targets)


@dataclasses.dataclass(frozen=True)
class Part:
    """name: for --only. expected_seconds: in its full size, on two idle cores.

    counts_cpu_time: its figures are CPU times and counts, so they hold on a machine that has other work.
    """

    name: str
    title: str
    expected_seconds: float
    measure: Callable[[Run], None]
    counts_cpu_time: bool = False
