"""What all functions of `import hanse` share: their session, their errors, and how they read arguments."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import itertools
import json
import os
import threading
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Protocol, runtime_checkable

import structlog

from federation.api.training import FederatedTraining
from federation.system import parser_lock
from hanse.api import progress
from hanse.common.display import log_events
from hanse.common.session import errors, suggestions, time_spans
from hanse.common.session.errors import Refused
from hanse.common.session.reporter import Reporter
from hanse.common.session.session import Session
from hanse.results import setting_paths
from hanse.simulation import sweep_settings

PathLike = str | os.PathLike[str]
Texts = str | Iterable[str]
"""One text or several."""

_ROUNDS = "num-server-rounds"


@runtime_checkable
class DataFrame(Protocol):
    """What Hanse uses of a pandas.DataFrame."""

    def to_csv(self, path: Path, /, *, index: bool) -> object: ...


class _Logging:
    """While any call runs, structlog prints only warnings, unless the caller has configured it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._calls = 0
        self._is_ours = False

    def __enter__(self) -> None:
        with self._lock:
            self._calls += 1
            if not structlog.is_configured():
                self._is_ours = True
                log_events.to_stderr(lambda: "warning")

    def __exit__(self, *_: object) -> None:
        with self._lock:
            self._calls -= 1
            if self._is_ours and not self._calls:
                self._is_ours = False
                structlog.reset_defaults()


_LOGGING = _Logging()


@dataclasses.dataclass(frozen=True)
class Cluster:
    """The cluster of a `Hub` or an `Edge`, as for kubectl."""

    kubeconfig: Path | None = None
    context: str | None = None

    @classmethod
    def of(cls, kubeconfig: PathLike | None, context: str | None) -> Cluster:
        return cls(None if kubeconfig is None else path(kubeconfig).absolute(), context)


@contextlib.contextmanager
def session(cluster: Cluster | None = None, *, quiet: bool = False) -> Iterator[Session]:
    """Yield the session of one call. Raises: Error with the sentence of the command; KeyboardInterrupt."""
    parser_lock.install()
    cluster = cluster or Cluster()
    try:
        with _LOGGING, errors.explained("hanse"):
            yield Session(cluster.kubeconfig, cluster.context, Reporter() if quiet else progress.Shown())
    except asyncio.CancelledError:
        raise KeyboardInterrupt from None
    except errors.Interrupted as error:
        raise KeyboardInterrupt(suggestions.sentence(str(error))) from None
    except errors.Error as error:  # the subclasses of the library are no part of the interface
        kind = errors.Failed if isinstance(error, errors.Failed) else Refused
        raise kind(suggestions.sentence(str(error))) from None


def path(typed: PathLike) -> Path:
    """Expand `~`, as a shell does for a command."""
    return Path(os.path.expanduser(typed))  # noqa: PTH111  # Path's method raises for an unknown user


def texts(typed: Texts) -> list[str]:
    return [typed] if isinstance(typed, str) else list(typed)


def seconds(timeout: float | str | None) -> float | None:
    """Read a number of seconds, or a text such as `10m`. Raises: Refused."""
    try:
        return None if timeout is None else time_spans.seconds(timeout)
    except Refused as error:
        raise Refused(f"timeout: {error}") from error


def optional_path(typed: PathLike | None) -> Path | None:
    return None if typed is None else path(typed)


def settings(values: Mapping[str, object] | None) -> list[str]:
    """Return the options `--set` for values by name. Raises: Refused."""
    return [
        f"{setting_paths.path_of(name)}={yaml_value(name, value)}" for name, value in (values or {}).items()
    ]


def rounds_setting(training: FederatedTraining, rounds: int) -> str:
    """Return the option `--set` for the number of rounds."""
    if rounds < 1:
        raise Refused(f"rounds is {rounds}; want at least 1")
    field = "spec.strategy.rounds" if training.spec.strategy else setting_paths.path_of(_ROUNDS)
    return f"{field}={yaml_value('rounds', rounds)}"


def yaml_values(name: str, values: object) -> list[str]:
    """Return the values of one setting of a sweep. Raises: Refused."""
    if isinstance(values, str | Mapping) or not isinstance(values, Iterable):
        raise Refused(f"{name} is {values!r:.80}; want a list of values, such as [0.1, 0.3]")
    first_values = list(itertools.islice(values, sweep_settings.MAX_RUNS + 1))
    if len(first_values) > sweep_settings.MAX_RUNS:
        raise Refused(f"{name} has too many values; a sweep has 1 to {sweep_settings.MAX_RUNS:,} runs")
    return [setting_paths.unquote(yaml_value(name, value)) for value in first_values]


def yaml_value(name: str, value: object) -> str:
    """Return a value as `--set` reads it. numpy's values and paths are accepted. Raises: Refused."""
    try:
        return json.dumps(
            value,
            ensure_ascii=False,
            allow_nan=False,
            default=lambda item: os.fspath(item) if isinstance(item, os.PathLike) else item.tolist(),
        )
    except (AttributeError, TypeError, ValueError) as error:
        raise Refused(f"{name} is {value!r:.80}; want a finite number, a text or a boolean") from error
