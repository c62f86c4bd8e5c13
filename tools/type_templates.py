"""Checks the types of the templates with mypy, as `hanse new` puts their files together."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

from mypy import api

ROOT = Path(__file__).resolve().parents[1]
TEMPLATES = ROOT / "simulations" / "templates"
BUILD = ROOT / "build" / "typed-templates"


def assemble() -> list[Path]:
    """Copy each template into a package of its own name. Three of them are called `tabular`."""
    shutil.rmtree(BUILD, ignore_errors=True)
    for project in TEMPLATES.glob("*/app/pyproject.toml"):
        target = BUILD / f"template_{project.parents[1].name.replace('-', '_')}"
        (package,) = {module.parent for module in project.parent.glob("*/*.py")}
        for source in (TEMPLATES / "common" / "app" / package.name, package):
            if source.is_dir():
                shutil.copytree(source, target, dirs_exist_ok=True)
    return sorted(BUILD.iterdir())


if __name__ == "__main__":
    report, errors, status = api.run(
        ["--config-file", str(ROOT / "tools" / "templates.mypy.ini"), *map(str, assemble())]
    )
    print(report.replace("build/typed-templates/template_", ""), errors, sep="", end="")
    sys.exit(status)
