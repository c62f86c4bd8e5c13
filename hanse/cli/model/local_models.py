"""Finds and loads the model that `hanse serve` and `hanse predict` are about, and their common options."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from coordinator.models.runs import Record
from federation.models import stored_models
from federation.system import scratch
from hanse.apps.packages import environments, locking
from hanse.common.session.session import Session
from hanse.hub.storage import package_downloads, stored_versions
from hanse.results import earlier_runs, predictions, records, run_finder

if TYPE_CHECKING:
    from federation.serving import server

App = Annotated[
    Path | None,
    typer.Option(
        "--app", metavar="DIR", help="The Flower app that serves the model (default: the one stored with it)."
    ),
]

Edge = Annotated[
    str,
    typer.Option(
        "--edge",
        metavar="NAME",
        help="Use this simulated edge's own state, for an app with `personal-state` (default: the "
        "shared model).",
    ),
]


@contextlib.contextmanager
def loaded(
    session: Session, run: str | None, in_namespace: str, hub_namespace: str, app: Path | None, edge: str
) -> Iterator[server.LoadedModel]:
    """Yield the model, with its app's packages on the path. run: None for the latest simulation."""
    source = (
        run_finder.latest(session, prefer_model=True)
        if run is None
        else run_finder.find(session, run, in_namespace, with_model=True)
    )
    with contextlib.ExitStack() as stack:
        place = stack.enter_context(scratch.directory("serve"))
        if isinstance(source, str):
            where, trained = session.run(
                stored_versions.into_directory, source, place / "model", hub_namespace
            )
            if app is None and trained.status.app and trained.status.app.package_store:
                session.run(package_downloads.fetch, trained, where, hub_namespace)
            record: Record | None = Record(trained)
        else:
            where = source
            record = records.of_directory(where) if earlier_runs.is_run(where) else None
        if record and (where / stored_models.MODEL).exists():
            for sentence in predictions.list_cautions(record, is_named=run is not None):
                session.note(sentence)
        if not edge and (caution := predictions.describe_missing_state(where)):
            session.note(caution)
        if app is not None:
            locking.ensure(session, app, None)
        yield predictions.load(
            where,
            app,
            place,
            lambda directory: stack.enter_context(environments.entered(session, directory)),
            edge,
        )
