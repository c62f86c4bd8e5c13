"""The files that come with Hanse and are no modules: manifests, CRDs, examples, templates and locks.

A clone has them at its top. An installation has them inside the package `hanse`, so that their names cannot
clash with a user's modules.

The build of the wheel runs this file before anything is installed, so it uses only the standard library.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

INSTALLED_AT: Final = Path("hanse", "_bundled")
"""Where an installation has the files, below site-packages."""

PACKAGES_ROOT: Final = Path(__file__).resolve().parents[3]
"""The directory with Hanse's four packages: site-packages, or the top of a clone."""

ROOT: Final = PACKAGES_ROOT / INSTALLED_AT if (PACKAGES_ROOT / INSTALLED_AT).is_dir() else PACKAGES_ROOT
CRDS: Final = ROOT / "crds"
MANIFESTS: Final = ROOT / "manifests"
SIMULATIONS: Final = ROOT / "simulations"
REQUIREMENTS: Final = ROOT / "requirements"

_PATTERNS: Final = (
    "LICENSE",
    *(
        f"{directory}/**/{name}"
        for directory in ("crds", "manifests")
        for name in ("*.yaml", "Kustomization")
    ),
    "manifests/images/Dockerfile*",
    "manifests/sql-export/*",
    *(f"simulations/**/*.{suffix}" for suffix in ("csv", "ipynb", "json", "md", "py", "toml", "yaml")),
    "simulations/*/Dockerfile",
    # The locks from which hanse/apps/packages/image_locks.py selects the packages of the images.
    *(
        f"requirements/{name}.txt"
        for name in ("edge", "image-torch", "image-transformers", "runtime", "s3", "sklearn", "tracker")
    ),
)
_LEFT_OUT: Final = frozenset({"__pycache__", "hanse-runs", "make_data.py"})


def files() -> list[Path]:
    """Return the files that an installation has, relative to ROOT and sorted."""
    matches = {path.relative_to(ROOT) for pattern in _PATTERNS for path in ROOT.glob(pattern)}
    return sorted(
        path for path in matches if not any(part in _LEFT_OUT or part.startswith(".") for part in path.parts)
    )
