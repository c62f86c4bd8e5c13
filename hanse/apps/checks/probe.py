"""Checks that an app's components can be imported, before anything is started.

Importing an app runs its code, which may raise, hang, print, fork or exit. So a child process imports it,
with a time limit and its own process group. The parent receives the module at fault, its line, and the
exception. The child stores the bytecode of the app's libraries, or each client would compile them again.

The child runs `python -m hanse.apps.checks.probe DIRECTORY FILE SECONDS REFERENCE...` and writes one JSON
object to FILE.
"""

import asyncio
import contextlib
import dataclasses
import importlib
import json
import math
import os
import pathlib
import signal
import sys
import traceback
from collections.abc import Mapping, Sequence

from federation.apps import config, tracebacks
from federation.apps import environment as app_environment
from federation.system import durable, forks, interpreter, scratch
from hanse.common.session import event_loop

MAXIMUM_REASON_CHARACTERS = 500  # one line for a message


@dataclasses.dataclass(frozen=True)
class ImportFailure:
    """A component that cannot be loaded.

    module: the module at fault: the app's innermost one in the traceback, otherwise that of the reference.
    reason: one line: the exception, or what else happened.
    missing: the module that was not found; empty for other errors.
    incomplete: the module that lacks a name which the app imports from it; empty for other errors.
    place: the app's innermost line in the traceback, as FILE:LINE within the app; empty if there is none.
    """

    reference: str
    module: str
    reason: str
    missing: str = ""
    imported: bool = False  # it can be imported but has the wrong type
    place: str = ""
    incomplete: str = ""

    def __str__(self) -> str:
        return f"{self.reference} {'is not usable' if self.imported else 'does not import'}: {self.reason}"


def check(
    directory: pathlib.Path,
    references: Sequence[str],
    *,
    limit_seconds: float,
    kinds: Mapping[str, str] | None = None,
    python: str = sys.executable,
    environment: Mapping[str, str] | None = None,
    fork_server: str = "",
) -> ImportFailure | None:
    """Import each reference in a child process. Return the first failure, or None if all can be loaded.

    `directory` is first on the child's path, as in Flower, and is its working directory. Pass a copy if the
    app must not write there. `kinds` has the Flower class (ClientApp, ServerApp) that a reference must be an
    instance of. Blocks for at most about `limit_seconds`. Processes that the child started in its group are
    killed. With a `fork_server`, the child has Flower already.
    """
    if not references:
        return None
    with scratch.directory("probe") as place:
        answer = place / "answer.json"
        command = [
            *interpreter.command("hanse.apps.checks.probe", python=python),
            str(directory.resolve()),
            str(answer),
            str(math.ceil(limit_seconds) + 1),
            *(f"{reference}={(kinds or {}).get(reference, '')}" for reference in references),
        ]
        variables = _environment(str(place), os.environ if environment is None else environment)
        try:
            code = event_loop.in_thread(_run(command, directory, variables, fork_server, limit_seconds))
        except asyncio.CancelledError:
            raise KeyboardInterrupt from None
        return _read(answer, references, code, limit_seconds)


async def _run(
    command: Sequence[str],
    directory: pathlib.Path,
    environment: Mapping[str, str],
    fork_server: str,
    limit_seconds: float,
) -> int | None:
    """Return the child's exit code; None if it has not ended within the limit."""
    nothing = os.open(os.devnull, os.O_RDWR)
    try:
        child = await forks.start(
            command,
            stdin=nothing,
            stdout=nothing,
            stderr=nothing,
            directory=directory,
            environment=environment,
            server=fork_server,
        )
    finally:
        os.close(nothing)
    try:
        async with asyncio.timeout(limit_seconds):
            return await child.wait()
    except TimeoutError:
        return None
    finally:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(child.pid, signal.SIGKILL)
        await child.wait()


def _environment(home: str, inherited: Mapping[str, str]) -> dict[str, str]:
    return {
        **inherited,
        **interpreter.import_path(inherited),
        "FLWR_TELEMETRY_ENABLED": "0",
        "FLWR_HOME": home,
    }


def _read(
    answer: pathlib.Path, references: Sequence[str], code: int | None, limit_seconds: float
) -> ImportFailure | None:
    try:
        report = json.loads(answer.read_text(encoding="utf-8"))
    except (FileNotFoundError, ValueError):
        report = {}
    if code == 0 and report.get("loaded") == len(references):
        return None
    if "reason" in report:
        return ImportFailure(**report)
    reference = references[min(int(report.get("loaded", 0)), len(references) - 1)]
    if code is None:
        reason = f"still importing after {limit_seconds:g} s"
    elif code < 0:
        reason = f"the interpreter was ended by signal {-code} while importing"
    else:
        reason = f"the interpreter exited with code {code} while importing"
    return ImportFailure(reference=reference, module=reference.partition(":")[0], reason=reason)


def main(arguments: Sequence[str]) -> int:
    """Import the references one by one and write the result. This is the child's main function."""
    directory, answer, references = arguments[0], pathlib.Path(arguments[1]), arguments[3:]
    signal.alarm(int(arguments[2]))  # ends this process if the parent was killed
    app_environment.activate_or_exit()
    app_environment.link_files(pathlib.Path(directory))
    sys.path.insert(0, directory)
    sys.argv = sys.argv[:1]  # as in `host`
    for loaded, argument in enumerate(references):
        reference, _, kind = argument.partition("=")
        _write(answer, {"loaded": loaded})
        module, _, attributes = reference.partition(":")
        sys.path.insert(0, str(config.source_root(pathlib.Path(directory), reference)))
        try:
            value = importlib.import_module(module)
            for attribute in attributes.split("."):
                if not hasattr(value, attribute):
                    reason = f"{module} has no {attributes}"
                    _write(answer, {**_failure(reference, reason), "imported": True})
                    return 1
                value = getattr(value, attribute)
            if kind and not _is_a(value, kind):
                reason = f"it is a {type(value).__name__}, not a {kind}"
                _write(answer, {**_failure(reference, reason), "imported": True})
                return 1
        except SystemExit as error:
            reason = f"it calls exit({error.code!r}){tracebacks.describe_argparse(error)} while importing"
            _write(answer, {**_failure(reference, reason), **_at_fault(error, pathlib.Path(directory))})
            return 1
        except BaseException as error:  # a user's module may raise anything
            at_fault = _at_fault(error, pathlib.Path(directory))
            _write(answer, {**_failure(reference, _one_line(error)), **_name_import(error), **at_fault})
            return 1
    _write(answer, {"loaded": len(references)})
    return 0


def _is_a(value: object, kind: str) -> bool:
    """Whether a value is an instance of one of Flower's classes, by name, because Flower is not imported
    here.
    """
    return any(
        cls.__name__ == kind and cls.__module__.partition(".")[0] == "flwr" for cls in type(value).__mro__
    )


def _failure(reference: str, reason: str) -> dict[str, str]:
    return {"reference": reference, "module": reference.partition(":")[0], "reason": reason}


def _name_import(error: BaseException) -> dict[str, str]:
    """Return `missing` or `incomplete` for an import that has failed; empty for other errors."""
    if not isinstance(error, ImportError) or not error.name:
        return {}
    return {"missing" if isinstance(error, ModuleNotFoundError) else "incomplete": error.name}


def _at_fault(error: BaseException, directory: pathlib.Path) -> dict[str, str]:
    """Return `module` and `place` of the app's innermost frame in the traceback; empty if there is none."""
    frames = [(frame.filename, frame.lineno) for frame in traceback.extract_tb(error.__traceback__)]
    if isinstance(error, SyntaxError):
        frames.append((error.filename or "", error.lineno))
    for name, line in reversed(frames):
        if pathlib.Path(name).is_relative_to(directory):
            file = pathlib.Path(name).relative_to(directory)
            module = ".".join(file.with_suffix("").parts).removesuffix(".__init__")
            return {"module": module, "place": f"{file}:{line}"}
    return {}


def _one_line(error: BaseException) -> str:
    lines = traceback.format_exception_only(error)
    text = lines[-1] if isinstance(error, SyntaxError) else "".join(lines)  # the others quote the source
    return " ".join(line.strip() for line in text.strip().splitlines())[:MAXIMUM_REASON_CHARACTERS]


def _write(path: pathlib.Path, value: Mapping[str, object]) -> None:
    durable.replace(path, json.dumps(value).encode())


if __name__ == "__main__":
    code = main(sys.argv[1:])
    # Threads that the app has started must not keep the child alive.
    os._exit(code)
