"""What has passed on one commit. Each part has its log, its minutes and its passed tests in one directory."""

from __future__ import annotations

import hashlib
import subprocess
from pathlib import Path

from tools.release_check.parts import DIST, WITHOUT_DIST, Part


class NotCommitted(Exception):
    """The text names the files and the next step."""


def read_commit(root: Path) -> str:
    """Return the commit of a clone, or raise NotCommitted if its files differ from that commit."""
    if changes := subprocess.check_output(["git", "status", "--short"], cwd=root, text=True):
        raise NotCommitted(f"{changes}The check is for one commit, so commit or stash these changes first.")
    return subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=root, text=True).strip()


class Record:
    """Raises NotCommitted if the clone at `root` has changes."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.commit = read_commit(root)
        self.directory = root / "build" / "release-check" / self.commit[:12]
        self.directory.mkdir(parents=True, exist_ok=True)

    def log_path(self, part: Part) -> Path:
        return self.directory / f"{part.name}.log"

    def passed_path(self, part: Part) -> Path:
        """Return the file with the ids of a part's passed tests, or with the receipt of another command."""
        return self.directory / f"{part.name}.passed"

    def has_passed(self, part: Part) -> bool:
        if part.tests:
            return not self.open_tests(part)
        return _read_lines(self.passed_path(part)) == self._make_receipt(part)

    def open_tests(self, part: Part) -> list[str]:
        passed_tests = set(_read_lines(self.passed_path(part)))
        return [test for test in part.tests if test not in passed_tests]

    def add_success(self, part: Part) -> None:
        """Note that a part without tests has passed. pytest notes its tests itself."""
        self.passed_path(part).write_text("\n".join(self._make_receipt(part)), "utf-8")

    def forget(self, part: Part) -> None:
        self.passed_path(part).unlink(missing_ok=True)

    def forget_dist(self) -> None:
        """Forget all that has passed with earlier files in dist/."""
        for path in self.directory.glob("*.passed"):
            if path.stem == DIST or path.stem not in WITHOUT_DIST:
                path.unlink()

    def add_minutes(self, part: Part, minutes: float) -> None:
        with (self.directory / f"{part.name}.minutes").open("a") as file:
            print(minutes, file=file)

    def read_minutes(self, part: Part) -> list[float]:
        """Return the minutes of each attempt."""
        return [float(line) for line in _read_lines(self.directory / f"{part.name}.minutes")]

    def _make_receipt(self, part: Part) -> list[str]:
        """Return the command, and the checksums of what it has built."""
        lines = [" ".join(part.command)]
        if part.name == DIST:
            for path in sorted(filter(Path.is_file, self.root.glob("dist/*"))):
                with path.open("rb") as file:
                    lines.append(f"{hashlib.file_digest(file, 'sha256').hexdigest()}  {path.name}")
        return lines


def _read_lines(path: Path) -> list[str]:
    return path.read_text("utf-8").splitlines() if path.exists() else []
