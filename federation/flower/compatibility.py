"""Decides what an app may do on a Flower that Hanse has not been tested with. Imports no Flower.

The decision rests on behavior, not on the version number: `self_test` runs once for each installed copy of
such a version, in a process of its own, because it patches Flower and may fail to import it. For a tested
version, nothing runs.

Flower publishes a release every two weeks, and most change nothing that Hanse relies on. A lock brings one
only on request, because an app that works on Hanse's Flower should not change. The oldest Flower that a lock
may bring is a constant, so that an upgrade of Hanse voids no approval.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import hashlib
import json
import os
import pathlib
import subprocess
from collections.abc import Mapping
from typing import Final

from federation.api import sentences
from federation.apps import errors, flower_versions
from federation.flower.internals import Check
from federation.system import durable, interpreter
from federation.system import version as hanse_version

LIMIT_SECONDS: Final = 600
"""The test takes a few seconds, but a pod with a small CPU limit may have to compile Flower first."""

_SELF_TEST: Final = "federation.flower.self_test"
_DETAIL_CHARACTERS: Final = 200
_FALLBACKS: Final[Mapping[str, str]] = {
    Check.SERIALIZATION: "Flower serializes arrays itself, which needs more memory",
    Check.AVERAGE: (
        "Flower averages the updates itself, which needs more memory and rules out secure aggregation"
    ),
    Check.ROUND_LOOP: (
        "there are no snapshots, the journal keeps every reply, and spec.strategy.rounds cannot be raised"
    ),
    Check.GRID_OPTIONS: "the app cannot use that option",
    Check.EXIT_CODES: "the status of a failed ServerApp does not show Flower's exit code",
}
"""The consequences of the checks that an app can do without."""

_DEPENDENTS: Final[Mapping[str, str]] = {
    Check.AVERAGE: "Secure aggregation",
    Check.ORDER: "An app that calls Strategy.start",
    Check.OLDER_API: "A script or an app of Flower's older API",
    Check.SECAGG: "An app with Flower's SecAgg workflows",
    Check.NODE_NAMES: "An app that calls Grid.get_nodes",
}
"""The checks that only some apps need, and those apps."""


@dataclasses.dataclass(frozen=True)
class Verdict:
    """The result for one Flower. failures: what went wrong, by `Check`."""

    version: str
    failures: Mapping[str, str] = dataclasses.field(default_factory=dict)

    def has_passed(self, check: Check) -> bool:
        return check not in self.failures

    def describe_refusal(self, need: Check | None = None) -> str:
        """Return why an app cannot run on this Flower; empty if it can.

        need: a check that only some apps need, including this one.
        """
        optional = {*_FALLBACKS, *_DEPENDENTS} - {need}
        check = next((check for check in self.failures if check not in optional), None)
        if check is None:
            return ""
        subject = _DEPENDENTS.get(check, "The app")
        return (
            f"{subject} cannot run on Flower {self.version}, because {self._describe_failure(check)}. The "
            f"newest version that is known to work is {flower_versions.TESTED[-1]}; allow it in "
            "pyproject.toml and run `hanse app lock`, or upgrade Hanse"
        )

    def list_restrictions(self) -> list[str]:
        """Return a sentence for each kind of app that cannot run on this Flower, although others can."""
        return [
            f"On Flower {self.version}, {self._describe_failure(check)}. {apps} will be refused."
            for check, apps in _DEPENDENTS.items()
            if check in self.failures and check not in _FALLBACKS
        ]

    def list_fallbacks(self) -> list[str]:
        """Return a sentence for each thing that works differently on this Flower."""
        return [
            f"On Flower {self.version}, {self._describe_failure(check)}. As a result, {consequence}."
            for check, consequence in _FALLBACKS.items()
            if check in self.failures
        ]

    def _describe_failure(self, check: str) -> str:
        detail = sentences.bounded(" ".join(self.failures[check].split()), _DETAIL_CHARACTERS)
        return f'Hanse\'s check "{check}" has failed ({detail})'


@functools.cache
def judge_running() -> Verdict:
    """Return the verdict on the Flower that this process imports. Activate the app's environment first."""
    version = flower_versions.read_running()
    if flower_versions.is_tested(version):
        return Verdict(version)
    file = _locate_stored_verdict(version)
    with contextlib.suppress(OSError, TypeError, ValueError):
        return Verdict(**json.loads(file.read_bytes()))
    try:
        verdict = run_self_test(os.environ)
    except SelfTestError as error:  # not stored, because the cause may be a lack of memory
        return Verdict(version, {Check.NAMES: str(error)})
    with contextlib.suppress(OSError):  # a pod may have no writable home
        file.parent.mkdir(parents=True, exist_ok=True)
        durable.replace(file, json.dumps(dataclasses.asdict(verdict)).encode())
    return verdict


def require(check: Check) -> None:
    """Raise UnfitFlower unless the running Flower has passed a check that the app has turned out to need."""
    if refusal := judge_running().describe_refusal(check):
        raise errors.UnfitFlower(refusal)


class SelfTestError(Exception):
    """The self-test has ended without a result. The message is part of a sentence."""


def run_self_test(variables: Mapping[str, str]) -> Verdict:
    """Test the Flower that a process with these environment variables gets. Raises: SelfTestError."""
    try:
        finished = subprocess.run(
            interpreter.command(_SELF_TEST),
            env={**variables, **interpreter.import_path(variables)},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=LIMIT_SECONDS,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise SelfTestError(f"the self-test did not run: {error}") from error
    try:
        return Verdict(**json.loads(finished.stdout.splitlines()[-1]))
    except (IndexError, TypeError, ValueError) as error:
        last_line = finished.stderr.strip().rpartition("\n")[2]
        raise SelfTestError(f"the self-test exited with code {finished.returncode}: {last_line}") from error


def _locate_stored_verdict(version: str) -> pathlib.Path:
    package = flower_versions.locate()
    installed_at = package.stat().st_ctime_ns if package else 0
    key = hashlib.sha256(f"{hanse_version.VERSION} {version} {package} {installed_at}".encode()).hexdigest()
    home = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")  # noqa: PTH111  (it never raises)
    return pathlib.Path(home, "hanse", "flower-checks", f"{key}.json")
