"""Finds everything that an app would lack on clusters, before anything is submitted.

What is certain to fail is a problem, and stops `hanse apply`. What Hanse can only suspect is a warning.
"""

from __future__ import annotations

import ast
import contextlib
import importlib.metadata
import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from packaging.utils import canonicalize_name

from federation.api import sentences
from federation.apps import bundle, config
from federation.apps import lock as locks
from hanse.apps import on_clusters
from hanse.apps.checks import host_conflicts, idle_gpus, public_data, script_checks, stray_files
from hanse.apps.packages import locking, needs, resolver, stock_images
from hanse.common.session.errors import Error, Refused
from hanse.common.session.session import Session

_NOT_ATTESTED = (
    "the app brings packages or files, which the attestation of spec.confidential does not cover; put them "
    "into the images that spec.client.image and spec.server.image name, and remove pylock.toml"
)


def place_of(spec: Mapping[str, Any]) -> needs.TargetEnvironment | None:
    """Return where a training's app runs; None if the training names an image, whose packages are unknown."""
    names_image = any((spec.get(part) or {}).get("image") for part in ("client", "server"))
    return None if names_image else needs.TargetEnvironment.of_images()


class NotReady(Refused):
    """An app lacks something that it needs on clusters.

    problems: each is a sentence with its next step.
    """

    def __init__(self, subject: object, problems: Sequence[str]) -> None:
        self.problems = list(dict.fromkeys(problems))
        title = f"nothing was applied, because {subject} has {len(self.problems)} problems:"
        super().__init__("\n- ".join([title, *self.problems]) if self.problems[1:] else problems[0])


def check(session: Session, app: Path, spec: Mapping[str, Any], *, is_pinned: bool) -> None:
    """Lock the app of a training if that is needed, and report all that is missing. Raises: NotReady."""
    problems: list[str] = []
    place = place_of(spec)
    for note in public_data.notes(app):
        session.note(note)
    try:
        locking.ensure(session, app, place, is_pinned=is_pinned, is_strict=True)
    except resolver.Unresolvable as error:
        problems += error.problems
    except Error as error:
        problems.append(str(error))
    try:
        packed = bundle.pack(app)
        files, lock = bundle.read(packed.data), locks.of_bundle(packed.data)
        if stray := stray_files.describe(app, packed):
            problems.append(stray)
        script_checks.check(app, spec)
        promises_privacy = (spec.get("privacy") or {}).get("differentialPrivacy") is not None
        warnings = [
            *script_checks.notes(app, spec, promises_privacy=promises_privacy),
            *config.about_idle_keys(app, spec["app"].get("runConfig") or {}),
            *(host_conflicts.describe_newer_flower(app, stock_images.packages()["flwr"]) if place else ()),
            *idle_gpus.describe(app, spec),
            *_unpacked_files(packed, files, spec),
            *(_undeclared_imports(app, files, lock) if place else ()),
            *(locking.remarks(lock, app) if lock else ()),
        ]
        if lock is not None and lock.datasets and any(b"partition-id" in text for text in files.values()):
            warnings.append(public_data.ABOUT_PARTITIONS)
        for warning in warnings:
            session.note(warning)
        if lock is not None and lock.blobs and spec.get("confidential"):
            problems.append(_NOT_ATTESTED)
        on_clusters.config_map(packed, "app")
    except Error as error:
        problems.append(str(error))
    if problems:
        raise NotReady(app, problems)


def _unpacked_files(
    packed: bundle.Bundle, files: Mapping[str, bytes], spec: Mapping[str, Any]
) -> Iterator[str]:
    """Yield a warning about the files that are not packed although the app or its run config names them."""
    sources = [
        content.decode(errors="replace") for name, content in files.items() if name.endswith((".py", ".toml"))
    ]
    text = "\n".join([*sources, repr(spec["app"].get("runConfig"))])
    words = set(re.findall(r"""(?<=["'/])[^"'/\n]+(?=["'])""", text))
    if named := [bundle.shown(name) for name in packed.left_out if Path(name).name in words]:
        yield (
            f"the app names {sentences.listed(named)}, which no cluster gets; if it reads such a file, add "
            f'files = ["{named[0]}"] to [tool.hanse] in {config.PROJECT_FILE}'
        )


def _undeclared_imports(app: Path, files: Mapping[str, bytes], lock: locks.Lock | None) -> Iterator[str]:
    """Yield a warning about imports that work on this machine only because a package happens to be here."""
    listed = (
        re.split(r"[^\w.-]", text.strip())[0] for text in config.load(app, needs_component=False).dependencies
    )
    known = {
        *stock_images.packages(),
        *map(canonicalize_name, listed),
        *(p.name for p in (lock.packages if lock else ())),
    }
    of_app = {part.removesuffix(".py") for name in files for part in name.split("/")}
    modules = {
        module for name, content in files.items() if name.endswith(".py") for module in _imports(content)
    }
    modules -= {*of_app, *sys.stdlib_module_names, *config.HANSE_PACKAGES}
    modules = {module for module in modules if canonicalize_name(module) not in known}
    providers = importlib.metadata.packages_distributions() if modules else {}
    # A locked package may have a module with another name, and only installed packages tell theirs.
    lacking = [
        module
        for module in sorted(modules)
        if known.isdisjoint(map(canonicalize_name, providers.get(module, ())))
        and (module in providers or lock is None)
    ]
    if lacking:
        yield (
            f"the app imports {sentences.listed(lacking)}, which Hanse's images do not have; add the "
            f"packages to dependencies in {config.PROJECT_FILE}"
        )


def _imports(source: bytes) -> Iterator[str]:
    """Yield the packages that a module imports in any case."""
    with contextlib.suppress(SyntaxError, ValueError, RecursionError):
        for statement in ast.parse(source).body:
            if isinstance(statement, ast.Import):
                yield from (alias.name.partition(".")[0] for alias in statement.names)
            elif isinstance(statement, ast.ImportFrom) and statement.module and not statement.level:
                yield statement.module.partition(".")[0]
