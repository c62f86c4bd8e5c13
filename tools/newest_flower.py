"""Trains the example on a Flower that its lock brings, as users do until Hanse has caught up.

.venv/bin/python -m tools.newest_flower VERSION
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from packaging.version import Version

from federation.apps import flower_versions

EXAMPLE = Path(__file__).resolve().parents[1] / "simulations/hospitals"
HANSE = (sys.executable, "-m", "hanse.cli.main")


def simulate(project: Path) -> tuple[str, str]:
    """Return the version of Flower and the hash of the model."""
    command = [*HANSE, "simulate", str(project), "-o", "json"]
    report = json.loads(subprocess.check_output(command, cwd=project.parent))
    return report["configuration"]["versions"]["flwr"], report["model"]["sha256"]


def main(version: str) -> None:
    installed = flower_versions.read_running()
    if Version(version) <= Version(installed):
        print(f"Hanse has Flower {installed}, so no app has to lock a newer one.")
        return
    with tempfile.TemporaryDirectory() as scratch:
        project = Path(shutil.copytree(EXAMPLE, Path(scratch, "hospitals")))
        _, expected = simulate(project)
        file = project / "app/pyproject.toml"
        requirement = f'dependencies = ["flwr=={version}"]'  # it brings numpy, which the example needs too
        file.write_text(re.sub(r"(?m)^dependencies = .*", requirement, file.read_text()))
        subprocess.run([*HANSE, "app", "lock", str(file.parent)], check=True)
        used, model = simulate(project)
    if used != version:
        sys.exit(f"The app has locked Flower {version}, but ran on {used}.")
    if model != expected:
        sys.exit(f"The example's model on Flower {version} differs from that on {installed}.")
    print(f"An app that locks Flower {version} gives the same model as on {installed}.")


if __name__ == "__main__":
    main(sys.argv[1])
