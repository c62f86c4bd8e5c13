"""Tests whether a Flower behaves as Hanse relies on: `python -m federation.flower.self_test`.

It prints a `compatibility.Verdict` as one line of JSON. The names come first, because the modules that the
other checks use cannot be imported without them.
"""

from __future__ import annotations

import functools
import importlib
import json
import logging

from federation.apps import environment, flower_versions
from federation.flower import internals
from federation.flower.internals import Check


def find_failures() -> dict[str, str]:
    """Return what went wrong, by check. This leaves patches in the process."""
    failures: dict[str, str] = {}
    for use in (*internals.PRIVATE_IMPORTS, *internals.PATCHES):
        for name in use.names:
            if use.check is not None and not use.is_optional and (problem := _look_up(use.module, name)):
                failures.setdefault(use.check, problem)
    if Check.NAMES in failures:
        return failures
    try:
        from federation.flower import behavior_checks
    except Exception as error:  # a public name is gone too, or a class cannot be subclassed any more
        return {Check.NAMES: _describe(error)}
    logging.getLogger("flwr").disabled = True
    for check, run in behavior_checks.CHECKS.items():
        try:
            if check not in failures:
                run()
        except Exception as error:  # an unknown version may raise anything
            failures[check] = _describe(error)
            if check is Check.GRID:  # the other checks need a Grid
                break
    return failures


def _look_up(module: str, name: str) -> str:
    """Return why a name cannot be imported; empty if it can."""
    first, *attributes = name.split(".")
    try:
        owner = importlib.import_module(module)
        value = getattr(owner, first, None) or importlib.import_module(f"{module}.{first}")
        functools.reduce(getattr, attributes, value)
    except Exception as error:
        return f"{module}.{name} is missing: {_describe(error)}"
    return ""


def _describe(error: Exception) -> str:
    return str(error) if type(error).__name__ == "UnexpectedBehavior" else f"{type(error).__name__}: {error}"


def main() -> None:
    environment.activate_or_exit()
    verdict = {"version": flower_versions.read_running(), "failures": find_failures()}
    print(f"\n{json.dumps(verdict)}")  # noqa: T201  (the parent reads it)


if __name__ == "__main__":
    main()
