"""A reader of the manual: the commands of its pages, and a shell in a clone in which to type them."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import re
import shlex
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.simulation.lab import choose
from tests.cluster.conftest import CHECKOUT, print_step

ROOT = Path(__file__).resolve().parents[2]
NAME = f"quick-{CHECKOUT}"


def blocks(page: str, heading: str, clone: Path = ROOT) -> list[str]:
    """The commands below a heading, block by block; what they print is fenced, and is left out."""
    text = (clone / "docs" / page).read_text(encoding="utf-8")
    _, separator, below = text.partition(f"\n## {heading}\n")
    assert separator, f"{page} has no heading {heading}"
    section = re.split(r"^## ", below, maxsplit=1, flags=re.MULTILINE)[0]
    prose = re.sub(r"^```.*?^```$", "", section, flags=re.MULTILINE | re.DOTALL)
    return [textwrap.dedent(block).strip() for block in re.findall(r"(?:^ {4}.*\n)+", prose, re.MULTILINE)]


@dataclasses.dataclass
class Shell:
    """A shell session. Variables that one command exports are available to the next."""

    directory: Path
    environment: dict[str, str]
    enter: tuple[str, ...] = ()
    """What precedes each command, so that it reaches the tests' own Docker."""

    def type(self, commands: str) -> str:
        """Type commands, and return what they printed; the first that fails, fails the test."""
        exported = self.directory / "environment"
        script = f"{commands}\nenv -0 > {shlex.quote(str(exported))}"
        done = subprocess.run(
            [*self.enter, "bash", "-e", "-o", "pipefail", "-c", script],
            cwd=self.directory,
            env=self.environment,
            capture_output=True,
            text=True,
        )
        assert done.returncode == 0, f"{commands}\n{done.stdout}\n{done.stderr}"
        entries = exported.read_text(encoding="utf-8").split("\0")
        self.environment = dict(entry.split("=", 1) for entry in entries if entry)
        return done.stdout

    @contextlib.contextmanager
    def typing(self, command: str, stdout: int = subprocess.DEVNULL) -> Iterator[subprocess.Popen[str]]:
        """Leave a command running, and end it at last."""
        running = subprocess.Popen(
            [*self.enter, *shlex.split(command)],
            cwd=self.directory,
            env=self.environment,
            stdout=stdout,
            stderr=subprocess.PIPE,
            text=True,
        )
        try:
            yield running
        finally:
            running.terminate()  # a shell's background jobs ignore Ctrl-C
            running.communicate()


def link_clone(directory: Path, environment: Path) -> None:
    """Make a directory look like a clone that has this environment as `.venv`."""
    for path in ROOT.iterdir():
        if not path.name.startswith((".venv", "hanse-runs")):
            (directory / path.name).symlink_to(path)
    (directory / ".venv").symlink_to(environment)


@pytest.fixture
def shell(machine: choose.Machine, kubectl: Path, tmp_path: Path) -> Iterator[Shell]:
    """A shell where a reader has it, in a clone with its environment; its lab is down afterwards.

    Not named `lab`: what uses the session's goes after what brings up its own.
    """
    link_clone(tmp_path, Path(sys.prefix))
    environment = os.environ | {
        "HANSE_LAB": NAME,
        "PYTHONPATH": str(ROOT),  # whichever checkout the environment was made for
        "PATH": f"{os.environ['PATH']}:{kubectl.parent}",  # where the programs are not in the cache
    }
    lab = choose.lab(NAME)
    lab.down(print_step)
    yield Shell(tmp_path, environment)
    lab.down(print_step)


def without_secrets(line: str) -> str:
    """A line to join with, without what differs between labs."""
    return re.sub(r"(hanse join|--token|--ca-hash) \S+", r"\1 …", line)
