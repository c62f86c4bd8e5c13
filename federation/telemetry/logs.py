"""Writes the log of every Hanse process: one JSON object per line, on standard error.

The coordinator, the edge agents and Flower apps use the same format and field names (`fields.py`). Records of
Python's `logging` module (flwr, grpc, kopf) are converted too. Secrets are removed here as the last step.
"""

from __future__ import annotations

import functools
import logging
import math
import re
import sys
from collections.abc import Iterator, Mapping, MutableMapping
from contextlib import contextmanager
from typing import Any, Literal, TextIO

import structlog

REDACTED = "[redacted]"

LogLevel = Literal["DEBUG", "INFO", "WARNING", "ERROR"]
"""The levels that a program's settings may name."""

LEVELS = {
    "debug": logging.DEBUG,
    "info": logging.INFO,
    "warning": logging.WARNING,
    "error": logging.ERROR,
    "critical": logging.CRITICAL,
}

# These libraries log details for their own developers at INFO. Only their warnings are kept.
_TALKATIVE = ("httpx", "httpcore", "urllib3", "matplotlib", "asyncio", "hpack", "kubernetes")

# These libraries install their own handler when they are imported, and do not pass records on.
_SELF_HANDLING = ("flwr",)

# Fields with such names are never written. `token_id` and `secret_name` are only names, not secrets.
_SECRET_KEY = re.compile(
    r"(^|_)(token|secret|password|passphrase|authorization|key_pem|private_key|key_bytes)$"
)

# The same by format, in any text: join tokens (their ids may be shown) and private keys.
_JOIN_TOKEN = re.compile(r"\b(hanse_[A-Za-z0-9-]+)\.[A-Za-z0-9_-]{8,}")
_PRIVATE_KEY = re.compile(
    r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(-----END [A-Z ]*PRIVATE KEY-----|\Z)", re.DOTALL
)

_process_fields: dict[str, Any] = {}


class _Handler(logging.StreamHandler[TextIO]):
    """A stream handler that ignores a closed stream, because the process has other work to do."""

    def handleError(self, record: logging.LogRecord) -> None:
        if isinstance(sys.exc_info()[1], (OSError, ValueError)):
            return
        super().handleError(record)


class _Lines:
    """Writes the lines of Hanse's own loggers. Records of `logging` would slow a large simulation."""

    def __init__(self, handler: _Handler, name: str = "") -> None:
        self._handler, self.name = handler, name

    def msg(self, line: str) -> None:
        self._handler.acquire()
        try:
            self._handler.stream.write(f"{line}\n")
            self._handler.stream.flush()
        except (OSError, ValueError):
            pass  # see `_Handler`
        finally:
            self._handler.release()

    debug = info = warning = error = exception = critical = msg


def configure(process: str, level: str = "info", stream: TextIO | None = None) -> None:
    """Send this process's log to `stream`, as JSON lines, or as readable lines if the stream is a terminal.

    process: the value of the field `process`, for example "edge-agent".
    level: debug, info, warning, error or critical. Lower levels are dropped early.
    stream: None for standard error.

    Raises: ValueError for an unknown level.

    Call it first in each process. Another call replaces the settings.
    """
    try:
        threshold = LEVELS[level.lower()]
    except KeyError:
        raise ValueError(f"unknown log level {level!r}, known are {', '.join(LEVELS)}") from None
    stream = stream if stream is not None else sys.stderr
    _process_fields.clear()
    _process_fields["process"] = process

    on_every_line: list[structlog.typing.Processor] = [
        structlog.contextvars.merge_contextvars,
        _add_process_fields,
        structlog.stdlib.add_log_level,
        structlog.stdlib.add_logger_name,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        structlog.processors.StackInfoRenderer(),
    ]
    for_terminal = stream.isatty()
    renderer: structlog.typing.Processor
    if for_terminal:
        renderer = structlog.dev.ConsoleRenderer(
            colors=True, exception_formatter=structlog.dev.plain_traceback
        )
    else:
        renderer = structlog.processors.JSONRenderer(default=str, ensure_ascii=False)
    render = functools.partial(_render, renderer)
    handler = _Handler(stream)
    structlog.configure(
        processors=[*on_every_line, render],
        logger_factory=functools.partial(_Lines, handler),
        wrapper_class=structlog.make_filtering_bound_logger(threshold),
        cache_logger_on_first_use=False,
    )
    handler.setLevel(threshold)  # loggers below the root pass records on without checking the root's level
    handler.setFormatter(
        structlog.stdlib.ProcessorFormatter(
            foreign_pre_chain=[*on_every_line, _mark_routine],
            processors=[structlog.stdlib.ProcessorFormatter.remove_processors_meta, render],
        )
    )
    root = logging.getLogger()
    for old in list(root.handlers):
        if isinstance(old, _Handler):
            root.removeHandler(old)
    root.addHandler(handler)
    root.setLevel(threshold)
    logging.captureWarnings(True)
    for name in _TALKATIVE:
        logging.getLogger(name).setLevel(max(threshold, logging.WARNING))
    adopt(*_SELF_HANDLING)


def _mark_routine(_: object, __: str, fields: structlog.typing.EventDict) -> structlog.typing.EventDict:
    """Mark Flower's progress lines. Apps use Flower's logger too, so the calling file decides."""
    record: logging.LogRecord = fields["_record"]
    if record.name == "flwr" and record.levelno <= logging.INFO:
        directories = getattr(sys.modules.get("flwr"), "__path__", ())
        if any(record.pathname.startswith(f"{directory}/") for directory in directories):
            fields["routine"] = True
    return fields


def adopt(*names: str) -> None:
    """Send the records of these loggers, and of the loggers below them, only to this process's log.

    For libraries that install a console handler when they are imported, such as flwr. Call it after the
    import. Handlers that write to files are kept, because the app installed them.
    """
    for name in names:
        logger = logging.getLogger(name)
        for handler in list(logger.handlers):
            if isinstance(handler, logging.StreamHandler) and not isinstance(handler, logging.FileHandler):
                logger.removeHandler(handler)
        logger.propagate = True


def reset() -> None:
    """Undo `configure`, for tests and for a command that gives the terminal to another program."""
    root = logging.getLogger()
    for handler in list(root.handlers):
        if isinstance(handler, _Handler):
            root.removeHandler(handler)
    root.setLevel(logging.WARNING)
    for name in _TALKATIVE:
        logging.getLogger(name).setLevel(logging.NOTSET)
    logging.captureWarnings(False)
    _process_fields.clear()
    structlog.contextvars.clear_contextvars()
    structlog.reset_defaults()


def get_logger(name: str, **fields: Any) -> structlog.typing.FilteringBoundLogger:
    """Return a logger for the module `name`. It is configured when it is first used, so modules can create it
    on import.
    """
    logger: structlog.typing.FilteringBoundLogger = structlog.get_logger(name, **fields)
    return logger


def bind(**fields: Any) -> None:
    """Add these fields to all further lines of this process, from all threads and tasks.

    For values that apply to the whole process: an edge agent's `cluster`, an aggregator's `training`.
    """
    _process_fields.update(fields)


@contextmanager
def scope(**fields: Any) -> Iterator[None]:
    """Add these fields to the lines of this block, and of tasks that it starts."""
    with structlog.contextvars.bound_contextvars(**fields):
        yield


def _render(
    renderer: structlog.typing.Processor, logger: Any, method: str, event: MutableMapping[str, Any]
) -> Any:
    """Return the line. A value may be an app's, and must not make the caller fail."""
    try:
        with_traceback = structlog.processors.format_exc_info(logger, method, event)
        return renderer(logger, method, redact(logger, method, with_traceback))
    except Exception as error:
        texts = {key: value for key, value in event.items() if type(value) is str}
        texts["error"] = f"a field cannot be written: {type(error).__name__}"
        return renderer(logger, method, redact(logger, method, texts))


def redact(_: Any, __: str, event: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    """A structlog processor that removes secrets and payloads, and replaces numbers that JSON does not
    support.
    """
    for key in list(event):
        event[key] = _clean(key, event[key])
    return event


@functools.lru_cache(maxsize=1024)
def _names_a_secret(key: str) -> bool:
    return _SECRET_KEY.search(key.lower()) is not None


def _clean(key: str, value: Any) -> Any:
    if _names_a_secret(key) and value is not None:
        return REDACTED
    if isinstance(value, str):
        if "hanse_" in value:
            value = _JOIN_TOKEN.sub(rf"\1.{REDACTED}", value)
        if "PRIVATE KEY" in value:
            value = _PRIVATE_KEY.sub(REDACTED, value)
        return value
    if isinstance(value, float) and not math.isfinite(value):
        return str(value)
    if isinstance(value, (bytes, bytearray, memoryview)):
        return f"[{len(value)} bytes]"
    if isinstance(value, Mapping):
        return {str(name): _clean(str(name), item) for name, item in value.items()}
    if isinstance(value, (list, tuple, set, frozenset)):
        return [_clean("", item) for item in value]
    if isinstance(value, (int, bool, float)) or value is None:
        return value
    return _clean("", str(value))


def _add_process_fields(_: Any, __: str, event: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    for key, value in _process_fields.items():
        event.setdefault(key, value)
    return event
