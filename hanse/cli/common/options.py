"""The options that many commands share, and the library's session for them."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console

from federation.apps import fetch_progress
from hanse.cli.common import output
from hanse.common.session.reporter import Reporter
from hanse.common.session.session import Session

if TYPE_CHECKING:  # it imports the types of all resources, for which most commands need not wait
    from hanse.common.display import view

HubNamespace = Annotated[
    str, typer.Option("-n", "--namespace", metavar="NAMESPACE", help="The hub's namespace.")
]

Namespace = Annotated[
    str,
    typer.Option(
        "-n", "--namespace", metavar="NAMESPACE", help="The training's namespace (default: the context's)."
    ),
]

InstalledIn = Annotated[
    str, typer.Option("--hub-namespace", metavar="NAMESPACE", help="The hub's namespace.")
]

EdgeNamespace = Annotated[
    str, typer.Option("-n", "--namespace", metavar="NAMESPACE", help="The edge agent's namespace.")
]


Labels = Annotated[
    str,
    typer.Option(
        "-l",
        "--selector",
        metavar="LABELS",
        help="Include only clusters with these labels, such as region=europe.",
    ),
]


Selector = Annotated[
    str,
    typer.Option(
        "-l",
        "--selector",
        metavar="LABELS",
        help="Filter by a label selector, such as env=test or 'tier in (a,b)'.",
    ),
]


TrainingName = Annotated[
    str,
    typer.Argument(metavar="TRAINING", help="The training, as NAMESPACE/NAME or NAME."),
]


Logs = Annotated[
    bool,
    typer.Option("--logs", help="Also show the app's output. With -v, include Flower's routine log lines."),
]

Settings = Annotated[
    list[str] | None,
    typer.Option(
        "--set",
        metavar="PATH=VALUE",
        help="Override a setting of the app, such as num-server-rounds=5, or a field of the training, such "
        "as spec.clusters.minimum=2. Can be repeated.",
    ),
]


Signatures = Annotated[
    list[Path] | None,
    typer.Option(
        "--signature",
        metavar="FILE",
        help="A signature of the app, in addition to those in its .signatures directory. Can be repeated.",
    ),
]


TrackerUrl = Annotated[
    str | None,
    typer.Option(
        "--track",
        metavar="URL",
        help="Log the run to this MLflow server, or to wandb://ENTITY/PROJECT when it ends. MLflow "
        "credentials come from MLFLOW_TRACKING_USERNAME and MLFLOW_TRACKING_PASSWORD, or "
        "MLFLOW_TRACKING_TOKEN, and the workspace from MLFLOW_WORKSPACE.",
    ),
]


SIMULATION = "A simulation's directory, or its name from `hanse runs list`"
"""The help of an argument for `run_finder.simulation`, without a full stop."""

SIMULATION_OR_TRAINING = f"{SIMULATION}. For a training on a cluster, pass NAMESPACE/NAME, or NAME with -n"
"""The same for `run_finder.find`."""


def session(form: output.Output | None = None) -> Session:
    """Return the session of the command that runs.

    form: the format of a command that follows a training. As text, the training is on standard output.
    """
    on_stdout = form is not None and not form.is_document
    reporter = Reporter() if output.is_set(output.QUIET) else _Terminal(Console(stderr=not on_stdout))
    return Session(
        output.option(output.KUBECONFIG),
        output.option(output.CONTEXT),
        reporter,
        owns_process=True,
    )


class _Terminal(Reporter):
    """Prints notes and progress to standard error, and a training to a console."""

    def __init__(self, console: Console) -> None:
        self._console = console

    def note(self, text: str) -> None:
        output.print_note(text)

    def progress(self, text: str) -> None:
        Console(stderr=True, soft_wrap=True).print(text, highlight=False, markup=False)

    @contextlib.contextmanager
    def transfer(self, title: str, total_bytes: int) -> Iterator[Callable[[int], None]]:
        from rich import progress

        from hanse.common.display import view

        console = Console(stderr=True)
        if not console.is_terminal:
            yield fetch_progress.Counter(title, 0, total_bytes, view.at_intervals(self.progress)).advance
            return
        columns = (*progress.Progress.get_default_columns(), progress.DownloadColumn())
        with progress.Progress(*columns, console=console, transient=True) as bar:
            yield functools.partial(bar.advance, bar.add_task(title, total=total_bytes))

    def training(self, *, starts_edges: bool) -> view.View:
        from hanse.common.display import view

        return view.for_console(
            self._console, starts_edges=starts_edges, is_verbose=output.is_set(output.VERBOSE)
        )
