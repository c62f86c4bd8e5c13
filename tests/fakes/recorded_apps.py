"""Runs an app with two edges in one process, and records all that the first edge lets the hub see.

It looks only at messages, errors, logs and files, so it judges the templates of any release. As a program,
it reads one training from each line of its input, and prints one line with the record.
"""

from __future__ import annotations

import contextlib
import gc
import importlib
import io
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import numpy as np

LOG = io.StringIO()
STEP = 1e-3
"""By how much a person's tracer changes, to see which sums depend on it."""


@contextlib.contextmanager
def runner(app: Path, edge_checkout: Path) -> Iterator[Callable[[dict], dict]]:
    """Yield a function of a training. Edges and hub have the library of `edge_checkout`.

    A training has `edges` (the files of each), `node_config`, `run_config`, and `traced`: the files of the
    first edge again for each person, with another tracer for that person. The record has `texts`, the
    hub's `files`, and `sensitivity`: how each sum of the first model's reply changes with each person.
    """
    from tests.fakes import studies

    variables = os.environ | studies.ONE_THREAD | {"PYTHONPATH": str(edge_checkout)}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([studies.python(), "-P", __file__, app], env=variables, **pipes) as process:

        def run(training: dict) -> dict:
            print(json.dumps(training), file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())

        yield run


def _texts_in(answer) -> Iterator[str]:
    yield from answer.traceback_tail
    if answer.reply.has_error():
        yield answer.reply.error.reason
        return
    for record in answer.reply.content.values():
        for key, value in record.items():
            yield key
            if not hasattr(value, "numpy"):
                yield str(value)
            elif (array := value.numpy()).dtype.kind in "iu":  # texts travel as bytes, or as sums of words
                yield array.astype(">u4" if array.itemsize > 1 else "u1").tobytes().decode(errors="replace")


def _sums_in(reply) -> np.ndarray | None:
    sums = reply.content.array_records.get("sums", {}) if reply.has_content() else {}
    arrays = [sums[name].numpy() for name in ("gradient", "curvature") if name in sums]
    reals = [own @ 2.0 ** np.array([40, 0, -40, -80]) if own.dtype.kind == "i" else own for own in arrays]
    return np.concatenate([own.ravel() for own in reals]) if any(own.any() for own in reals) else None


def _run(app: Path, training: dict) -> dict:
    from edge_agent.client import worker
    from federation.apps import config
    from federation.flower import host

    try:
        from hanse.simulation.dry_run import edges, in_process_grid
    except ModuleNotFoundError:  # up to release 0.5.0
        from hanse.simulation.rehearsal import edges
        from hanse.simulation.rehearsal import grid as in_process_grid

    project = config.load(app)
    package = config.client_app(project).partition(".")[0]
    client_app, server_app = (
        importlib.import_module(f"{package}.{name}_app").app for name in ("client", "server")
    )
    if package == "study":  # the record has the SVG files, and not the document's copies of them
        importlib.import_module("study.figures").PRINT_DPI = 50
    run_config = config.merge(project.defaults, training["run_config"])
    texts, questions = [], []

    class Recorder(worker.Worker):
        def answer(self, message):
            start = LOG.tell()
            with contextlib.redirect_stdout(LOG):
                answer = super().answer(message)
            texts.extend([LOG.getvalue()[start:], *_texts_in(answer)])
            if (sums := _sums_in(answer.reply)) is not None:
                questions.append((message, sums))
            return answer

    def start(node: int, files: dict[str, str], kind: type = worker.Worker) -> worker.Worker:
        directory = Path(tempfile.mkdtemp(dir=".."))
        for name, content in files.items():
            (directory / name).write_text(content)
        node_config = {"data": str(directory.resolve()), **training["node_config"]}
        return kind(client_app, host.make_context(in_process_grid.RUN_ID, node, node_config, run_config))

    first, second = training["edges"]
    nodes = {2: edges.plain(start(2, first, Recorder)), 3: edges.plain(start(3, second))}
    context = host.make_context(in_process_grid.RUN_ID, host.SERVER_NODE_ID, {}, run_config)
    try:
        server_app(in_process_grid.DirectGrid(nodes, {2: "north", 3: "south"}), context)
        error = ""
    except ValueError as refusal:
        error = str(refusal)
    sensitivity = []
    for message, sums in questions[:1]:
        changed = [_sums_in(start(2, files).answer(message).reply) for files in training["traced"]]
        if all(own is not None for own in changed):
            sensitivity = [((own - sums) / STEP).tolist() for own in changed]
    files = {path.name: path.read_text() for path in Path().iterdir() if path.suffix != ".docx"}
    return {"texts": texts, "files": files, "error": error, "sensitivity": sensitivity}


def main() -> None:
    from federation.flower import host
    from federation.telemetry import logs

    logs.configure("client", stream=LOG)
    app = Path(sys.argv[1])
    sys.path.insert(0, str(app))
    output, sys.stdout = sys.stdout, sys.stderr
    with tempfile.TemporaryDirectory() as home:
        host.prepare_process(1, host.SERVER_NODE_ID, home=Path(home))
        for line in sys.stdin:
            with tempfile.TemporaryDirectory(dir=home) as place:
                (Path(place) / "hub").mkdir()
                with contextlib.chdir(Path(place) / "hub"):
                    print(json.dumps(_run(app, json.loads(line))), file=output, flush=True)


if __name__ == "__main__":
    gc.set_threshold(50_000)  # as in conftest.py
    main()
