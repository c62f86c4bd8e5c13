"""`hanse predict`: writes a model's predictions for the rows of a table, or for a folder of files."""

from __future__ import annotations

import contextlib
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, BinaryIO

import typer

from federation.system import fork_signals
from hanse.cli.common import options, output
from hanse.cli.model import local_models
from hanse.common import row_copies
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Failed, Refused


def predict(
    run: Annotated[
        str,
        typer.Argument(
            metavar="RUN|NAMESPACE/NAME",
            help=f"{options.SIMULATION_OR_TRAINING}. The directory of a fetched model also works.",
        ),
    ],
    file: Annotated[
        Path,
        typer.Argument(
            metavar="FILE|FOLDER",
            help="A table in any format that a template can train on, or the files for a predictor that "
            "takes one.",
        ),
    ],
    in_namespace: options.Namespace = "",
    to: Annotated[
        Path | None,
        typer.Option(
            "--to",
            metavar="FILE|FOLDER",
            help="The CSV file, or the folder for the results of files (default: standard output).",
        ),
    ] = None,
    app: local_models.App = None,
    edge: local_models.Edge = "",
    hub_namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Write the rows of a table with a model's predictions, as CSV.

    Each row keeps its cells, and gets the model's outputs, a `warning` and an `error`. A row that cannot be
    predicted has only the error, and the command then exits with 1 after it has written all rows. The app's
    predictor must declare `inputs` with one value per row.

    A predictor that takes a file is called for each file in FOLDER. The files that it returns go into the
    folder of --to, with a `predictions.csv` for its other outputs. No existing file there is replaced.
    After a crash or Ctrl-C, the same command continues, and skips a file that has crashed the predictor.

    Only you can read a new file, an existing one keeps its mode, and the git repository around it ignores it.

    Examples:
        # Score new rows with the latest simulation of a training
        hanse predict costs stays.xlsx --to scored.csv
        # Segment each scan in a folder
        hanse predict organs scans --to masks
    """
    from hanse.results import case_journal, scored_cases, scored_files  # the help does not wait for Arrow

    if not file.is_file() and not file.is_dir():
        raise Refused(f"{file} is not a file; pass a CSV, Parquet or Excel file, or a folder of cases")
    if to is not None and to.exists() and to.samefile(file):
        raise Refused(f"--to {to} would replace the table itself; choose another file")
    if to is None and _is_standard_output(file):
        raise Refused(f"the output would be written into {file} while it is read; choose another file")
    if form.is_document and to is None:
        raise Refused(f"-o {form} prints only the numbers of rows; add --to FILE for the predictions")
    if to is not None and not to.parent.is_dir():
        raise Refused(f"--to {to}: there is no directory {to.parent}; create it")
    session, standard_output = options.session(), sys.stdout
    to_resolved = to if to is None or (to.exists() and not to.is_file()) else to.resolve()
    with (
        contextlib.redirect_stdout(sys.stderr),  # what the app prints must not end up among the rows
        local_models.loaded(session, run, in_namespace, hub_namespace, app, edge) as model,
    ):
        unit = "files" if model.predictor.file_input else "rows"
        if model.predictor.file_input:
            if to is None:
                raise Refused("this model takes files, so its results need a folder; add --to FOLDER")
            version = case_journal.identify_model(model.card, app, edge)
            with _interrupted_by_signals():
                counts = scored_cases.write(model.predictor, version, file, to, session.reporter)
        else:
            if model.predictor.file_outputs:
                raise Refused(
                    "this model returns a file for a row; query it with `hanse serve` or from Python"
                )
            if file.is_dir():
                raise Refused(
                    f"{file} is not a file, and this model takes rows; pass a CSV, Parquet or Excel file"
                )
            with _opened(to_resolved, standard_output.buffer) as stream:
                counts = scored_files.write(model.predictor, file, stream, session.reporter)
    text = f"predicted {counts.rows - counts.errors:,} of {counts.rows:,} {unit}"
    if counts.warnings:
        text += f", {counts.warnings:,} of them with a warning"
    if to is None:
        output.note(text)
    else:
        output.result(form, f"{text}; the result is in {to}", {"path": str(to), **vars(counts)})
    if counts.errors:
        table = case_journal.TABLE if unit == "files" else "the result"
        raise Failed(f"some {unit} have no prediction; the last column of {table} has each cause")


def _is_standard_output(file: Path) -> bool:
    try:
        return os.path.samestat(os.fstat(sys.stdout.fileno()), file.stat())
    except OSError:  # the stream is not a file
        return False


@contextlib.contextmanager
def _opened(to: Path | None, standard_output: BinaryIO) -> Iterator[BinaryIO]:
    """A regular file is replaced only by a complete result."""
    if to is None:
        yield standard_output
        standard_output.flush()
    elif to.exists() and not to.is_file():
        with to.open("wb") as stream:
            yield stream
    else:
        with _interrupted_by_signals(), row_copies.replace_file(to) as stream:
            yield stream


@contextlib.contextmanager
def _interrupted_by_signals() -> Iterator[None]:
    """Treat the signals that would end the process like Ctrl-C, so that it removes its files."""
    with contextlib.ExitStack() as undo:
        for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT):
            if signal.getsignal(number) is signal.SIG_DFL:
                undo.callback(signal.signal, number, signal.signal(number, signal.default_int_handler))
                undo.enter_context(fork_signals.reset_in_forks([number]))
        yield
