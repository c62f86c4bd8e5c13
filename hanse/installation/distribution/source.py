"""Copies Hanse itself for an image, from a clone or from an installation.

Both ways to build an image use it. manifests/images/Dockerfile runs:

    python -m hanse.installation.distribution.source SITE_PACKAGES LAUNCHER EDGE_SITE_PACKAGES
"""

from __future__ import annotations

import os
import shutil
import sys
from pathlib import Path

from federation.system.version import VERSION
from hanse.common.installed import bundled, name_clashes

_KINDS = frozenset(
    {".css", ".html", ".js", ".json", ".proto", ".py", ".pyi", ".rego", ".svg", ".toml", ".typed"}
)
_LEFT_OUT = frozenset({"__pycache__", "binaries", bundled.INSTALLED_AT.name})

_EDGE_PACKAGES = ("edge_agent", "federation")
_METADATA = f"hanse-{VERSION}.dist-info"

_LAUNCHER = """#!{python} -P
import sys

from hanse.cli.main import main

sys.exit(main())
"""


def files() -> dict[Path, Path]:
    """Return Hanse's files by their paths below an image's site-packages, sorted."""
    originals = {
        bundled.INSTALLED_AT / path: bundled.ROOT / path
        for path in bundled.files()
        if path.parts[0] != bundled.REQUIREMENTS.name  # no image builds images
    }
    for package in ("hanse", *name_clashes.PACKAGES):
        for parent, directories, names in os.walk(bundled.PACKAGES_ROOT / package):
            directories[:] = filter(_is_included, directories)
            place = Path(parent).relative_to(bundled.PACKAGES_ROOT)
            for name in filter(_is_included, names):
                if (path := place / name).suffix in _KINDS or name == "LICENSE":
                    originals[path] = bundled.PACKAGES_ROOT / path
    return dict(sorted(originals.items()))


def _is_included(name: str) -> bool:
    return not name.startswith(".") and name not in _LEFT_OUT


def copy(directory: Path) -> None:
    originals = files()
    for parent in {path.parent for path in originals}:
        (directory / parent).mkdir(parents=True, exist_ok=True)
    for path, original in originals.items():
        shutil.copyfile(original, directory / path)


def install(site_packages: Path, launcher: Path, python: str) -> None:
    """Write what pip would: the packages, the command, and metadata for scanners and apps.

    python: the path of the interpreter in the image.
    """
    copy(site_packages)
    metadata = site_packages / _METADATA
    metadata.mkdir()
    (metadata / "METADATA").write_text(
        f"Metadata-Version: 2.4\nName: hanse\nVersion: {VERSION}\nLicense-Expression: Apache-2.0\n"
    )
    launcher.parent.mkdir(parents=True, exist_ok=True)
    launcher.write_text(_LAUNCHER.format(python=python))
    launcher.chmod(0o755)


def move_edge_part(site_packages: Path, target: Path) -> None:
    """Move what the image `edge-agent` has of an installation to another directory."""
    target.mkdir(parents=True)
    for name in (*_EDGE_PACKAGES, _METADATA):
        shutil.move(site_packages / name, target)


if __name__ == "__main__":
    install(Path(sys.argv[1]), Path(sys.argv[2]), sys.executable)
    move_edge_part(Path(sys.argv[1]), Path(sys.argv[3]))
