"""Runs the template `study` with all sites in one process, in the environment that has its packages.

As a program, it reads one study from each line of its input, and prints one line with the result.
"""

from __future__ import annotations

import contextlib
import gc
import importlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PYTHON = ROOT / ".venv-real-tables/bin/python"
APP = ROOT / "simulations/templates/study/app"
ONE_THREAD = {"OPENBLAS_NUM_THREADS": "1", "OMP_NUM_THREADS": "1"}
"""Idle threads would spin on the cores of other tests."""


def python() -> Path:
    import pytest

    if not PYTHON.exists():
        advice = "install the public tables: python3 tools/environment.py .venv-real-tables base real-tables"
        (pytest.fail if os.environ.get("CI") else pytest.skip)(advice)
    return PYTHON


def run(place: Path, module: str, *words: str) -> subprocess.CompletedProcess:
    """Run a module in that environment, and so without the tests' fork server."""
    variables = {name: value for name, value in os.environ.items() if name != "HANSE_FORK_SERVER"}
    variables |= ONE_THREAD
    return subprocess.run(
        [python(), "-m", module, *words], cwd=place, env=variables, capture_output=True, text=True
    )


@contextlib.contextmanager
def runner() -> Iterator[Callable[..., dict]]:
    """Yield a function of the sites' tables, their node config and the run config.

    It returns the ServerApp's files by name, or its sentence as `error`. `sent` has the first site's sums,
    and `curves` each of its answers about survival.
    """
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([python(), "-P", __file__], env=os.environ | ONE_THREAD, **pipes) as process:

        def study(tables: dict[str, str], node_config: dict | None = None, **config: str) -> dict:
            print(json.dumps([tables, node_config or {}, config]), file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())

        yield study


def _run(tables: dict[str, str], node_config: dict, config: dict) -> dict:
    from study import client_app, server_app

    from edge_agent.client import worker
    from federation.apps import config as app_config
    from federation.apps.errors import NoResult
    from federation.flower import host
    from hanse.simulation.dry_run import edges, in_process_grid

    run_config, nodes, sent = app_config.merge(app_config.load(APP).defaults, config), {}, {}

    rounds, curves = [], []

    def recorded(message, context):
        reply = client_app.app(message, context)
        if context.node_config.get("withholds") == message.metadata.message_type:  # as a gate would
            reply.content.pop("answer")
        rounds.append(context.node_id == 2 and message.metadata.message_type == "train")
        if context.node_id == 2 and "sums" in reply.content:
            sent.update({name: array.numpy().tolist() for name, array in reply.content["sums"].items()})
            if "survival" in reply.content["sums"]:
                curves.append(sent["survival"])
        return reply

    for node, (name, text) in enumerate(tables.items(), start=2):
        (table := Path(name).resolve()).mkdir()
        for file, content in (text if isinstance(text, dict) else {"data.csv": text}).items():
            (table / file).write_bytes(
                content.encode(
                    "latin-1"
                    if file.endswith((".sav", ".dta", ".xpt", ".sas7bdat", ".sas7bcat"))
                    else "utf-8"
                )
            )
        context = host.make_context(
            in_process_grid.RUN_ID, node, {"data": str(table), **node_config}, run_config
        )
        nodes[node] = edges.plain(worker.Worker(recorded, context))
    sites = in_process_grid.DirectGrid(nodes, dict(zip(nodes, tables, strict=True)))
    try:
        server_app.app(sites, host.make_context(in_process_grid.RUN_ID, host.SERVER_NODE_ID, {}, run_config))
        outcome = {}
    except NoResult as refusal:
        outcome = {"error": str(refusal)}
    return (
        outcome
        | {"sent": sent, "rounds": sum(rounds), "curves": curves}
        | {path.name: _read(path) for path in Path().iterdir() if path.is_file()}
    )


def _read(path: Path) -> str:
    """Return a file's text. Of a Word document, that is its texts, columns' widths and number of pictures."""
    if path.suffix != ".docx":
        return path.read_text()
    import docx

    document = docx.Document(str(path))
    cells = [cell.text for table in document.tables for row in table.rows for cell in row.cells]
    cells += [f"{own.width.pt:.0f} pt wide" for table in document.tables for own in table.columns]
    return "\n".join(
        [*(own.text for own in document.paragraphs), *cells, f"{len(document.inline_shapes)} pictures"]
    )


def main() -> None:
    from federation.flower import host

    output, sys.stdout = sys.stdout, sys.stderr
    with tempfile.TemporaryDirectory() as place:
        # Importing a copy keeps bytecode out of the template. `-B` would compile pandas at each start.
        sys.path.insert(0, str(shutil.copytree(APP, Path(place, "app"))))
        importlib.import_module("study.figures").PRINT_DPI = 50  # the document's pictures are only counted
        host.prepare_process(1, host.SERVER_NODE_ID, home=Path(place))
        for line in sys.stdin:
            os.chdir(tempfile.mkdtemp(dir=place))
            print(json.dumps(_run(*json.loads(line))), file=output, flush=True)


if __name__ == "__main__":
    gc.set_threshold(50_000)  # as in conftest.py
    main()
