"""Refuses those apps that use a part of Flower which does not work here, and lets all others run.

The refusal replaces the public method through which an app reaches that part, so nothing is guessed from the
app's source. On a tested Flower, nothing is replaced.
"""

from __future__ import annotations

import contextlib
import functools
import pkgutil
from collections.abc import Mapping
from typing import Final, NoReturn

from federation.apps import errors, flower_versions
from federation.flower import compatibility
from federation.flower.internals import Check

_ENTRANCES: Final[Mapping[Check, str]] = {
    Check.ORDER: "flwr.serverapp.strategy:Strategy.start",
    Check.SECAGG: "flwr.server.workflow:SecAggPlusWorkflow.__init__",
}
_ADAPTIVE_CLIPPING: Final = tuple(
    f"{module}:DifferentialPrivacy{side}SideAdaptiveClipping.__init__"
    for module in ("flwr.serverapp.strategy", "flwr.server.strategy")
    for side in ("Client", "Server")
)


def install(verdict: compatibility.Verdict) -> None:
    """Let each method that the verdict rules out raise errors.UnfitFlower."""
    for check, method in _ENTRANCES.items():
        if refusal := verdict.describe_refusal(check):
            _close(method, refusal)
    if refusal := flower_versions.refuse_adaptive_clipping(verdict.version):
        for method in _ADAPTIVE_CLIPPING:
            _close(method, refusal)


def _close(method: str, refusal: str) -> None:
    class_name, _, name = method.rpartition(".")
    with contextlib.suppress(ImportError, AttributeError):  # then no app can reach it
        owner = pkgutil.resolve_name(class_name)

        @functools.wraps(getattr(owner, name))
        def refuse(*args: object, **kwargs: object) -> NoReturn:
            raise errors.UnfitFlower(refusal)

        setattr(owner, name, refuse)
