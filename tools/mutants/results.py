"""Keeps the verdicts between runs, so that a run repeats only what an edit may have changed.

A verdict holds while the mutant's function and the deciding tests stay the same: for a caught mutant the file
of the test that failed, for a survivor all tests of its row.
"""

from __future__ import annotations

import functools
import hashlib
import json
from pathlib import Path

from tools.mutants import mutations, selection


class Results:
    def __init__(self, root: Path, file: Path) -> None:
        self._root, self._file = root, file
        self._verdicts: dict[str, dict[str, str]] = {}
        if file.exists():
            entries = map(json.loads, file.read_text("utf-8").splitlines())
            self._verdicts = {entry["mutant"]: entry for entry in entries}

    def failed_test(self, mutant: mutations.Mutant) -> str:
        """Return the test that caught the mutant the last time; empty if none did."""
        return self._verdicts.get(mutant.digest, {}).get("test", "")

    def is_current(self, row: selection.Row, mutant: mutations.Mutant) -> bool:
        stored = self._verdicts.get(mutant.digest, {}).get("tests")
        return stored == self._tests_digest(row, self.failed_test(mutant))

    def record(self, row: selection.Row, mutant: mutations.Mutant, failed_test: str) -> None:
        entry = {"mutant": mutant.digest, "test": failed_test, "tests": self._tests_digest(row, failed_test)}
        self._verdicts[mutant.digest] = entry
        self._file.parent.mkdir(parents=True, exist_ok=True)
        with self._file.open("a", encoding="utf-8") as lines:
            lines.write(json.dumps(entry) + "\n")

    def _tests_digest(self, row: selection.Row, failed_test: str) -> str:
        return _digest(self._root, (failed_test,) if failed_test else row.tests)


@functools.cache
def _digest(root: Path, tests: tuple[str, ...]) -> str:
    digest = hashlib.sha256()
    for name in tests:
        path = root / name.partition("::")[0]
        for file in [path] if path.is_file() else sorted(path.rglob("*.py")):
            digest.update(file.read_bytes())
    return digest.hexdigest()[:20]
