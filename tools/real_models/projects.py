"""Runs Hanse's commands, and imports the modules of a template."""

from __future__ import annotations

import importlib
import subprocess
import sys
from pathlib import Path
from types import ModuleType

from hanse.projects.scaffolding import templates


def hanse(place: Path, *words: object) -> None:
    """Run a command, and end with its output if it fails."""
    command = [sys.executable, "-m", "hanse.cli.main", *map(str, words)]
    done = subprocess.run(command, cwd=place, capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"{done.stdout}{done.stderr}")


def import_from(template: templates.Template, module: str) -> ModuleType:
    """A judge needs the template's reader, so that it trains on the same examples."""
    (source,) = template.directories
    if str(source / "app") not in sys.path:
        sys.path.append(str(source / "app"))
    return importlib.import_module(f"{template.value}.{module}")
