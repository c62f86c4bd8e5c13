"""Recognises an app that was made from a template of this release, so that its owner need not read it.

The templates are read from the directories that `hanse new` copies. A generated list of hashes could be
stale, and could show no differences.
"""

from __future__ import annotations

import dataclasses
import functools
import pathlib
import tomllib
from collections.abc import Mapping

from federation.api import sentences
from federation.apps import bundle, config
from hanse.edge import app_reviews
from hanse.session import bundled

_SOURCES = bundled.SIMULATIONS / "templates"


@dataclasses.dataclass(frozen=True)
class Match:
    """The template that is closest to an app.

    template, app: both without their locks, and with Unix line ends.
    changed_code: the modules that differ, and pyproject.toml if it names other entry points.
    """

    name: str
    sends: str
    template: app_reviews.App
    app: app_reviews.App
    changed_code: tuple[str, ...]

    def describe(self, *, has_other_code: bool) -> list[str]:
        """has_other_code: the app brings packages or files, or runs in an image that the hub has chosen."""
        if self.changed_code:
            return [
                f"This app is Hanse's template {self.name} with changed code, so it may send something else. "
                f"Have these files read: {sentences.listed(self.changed_code)}."
            ]
        settings = " Only its settings differ." if self.template.files != self.app.files else ""
        others = (
            ["Its packages, declared files and image are no part of the template."] if has_other_code else []
        )
        return [
            f"This app's code is Hanse's template {self.name}, unchanged.{settings} {self.sends}".strip(),
            *others,
        ]


def closest(app: app_reviews.App) -> Match | None:
    """Return None unless the app has half of a template's modules by name, and one of them unchanged."""
    files, candidates = _comparable(app.files), []
    for name, (template, sends) in _templates().items():
        modules = {path for path in template if path.endswith(".py")}
        if 2 * len(modules & files.keys()) < len(modules) or not any(
            template[path] == files.get(path) for path in modules
        ):
            continue
        changed = [
            path
            for path in sorted({*template, *files})
            if path.endswith(".py") and template.get(path) != files.get(path)
        ]
        if _entry_points(files) != _entry_points(template):
            changed.append(bundle.PROJECT_FILE)
        candidates.append(
            Match(name, sends, app_reviews.App(b"", template), app_reviews.App(b"", files), tuple(changed))
        )
    return min(candidates, key=lambda match: (len(match.changed_code), _distance(match)), default=None)


def _distance(match: Match) -> int:
    """Templates that share all modules but one are told apart by the lines that differ."""
    return sum(
        len(
            set(match.app.files.get(path, b"").splitlines())
            ^ set(match.template.files.get(path, b"").splitlines())
        )
        for path in match.changed_code
    )


@functools.cache
def _templates() -> dict[str, tuple[dict[str, bytes], str]]:
    sends, templates = tomllib.loads((_SOURCES / "sends.toml").read_text(encoding="utf-8")), {}
    common = _modules(_SOURCES / "common" / "app")
    for project in sorted(_SOURCES.glob(f"*/app/{bundle.PROJECT_FILE}")):
        package = config.client_app(config.load(project.parent)).partition(".")[0]
        files = {path: code for path, code in common.items() if path.startswith(f"{package}/")}
        files |= {path: file.read_bytes() for path, file in bundle.files(project.parent).items()}
        templates[project.parents[1].name] = _comparable(files), sends.get(package, "")
    return templates


def _modules(directory: pathlib.Path) -> dict[str, bytes]:
    return {path.relative_to(directory).as_posix(): path.read_bytes() for path in directory.rglob("*.py")}


def _comparable(files: Mapping[str, bytes]) -> dict[str, bytes]:
    """Python reads both kinds of line ends alike, and Git on Windows changes them."""
    return {
        path: text.replace(b"\r\n", b"\n") for path, text in sorted(files.items()) if path != bundle.LOCK_FILE
    }


def _entry_points(files: Mapping[str, bytes]) -> object:
    """Return what names the functions that run; None if that cannot be read."""
    text = files.get(bundle.PROJECT_FILE, b"")
    if len(text) > config.MAXIMUM_PROJECT_BYTES or any(
        line.count(b".") > config.MAXIMUM_DOTS for line in text.split(b"\n")
    ):
        return None
    try:
        tools = tomllib.loads(text.decode("utf-8-sig"))["tool"]
        return tools["flwr"]["app"]["components"], tools.get("hanse", {}).get("predictor")
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return None
