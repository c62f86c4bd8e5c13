"""Serves a stored model: `python -m federation.serving --model DIR --listen HOST:PORT`.

SIGTERM ends it after the drain, a second one at once. If the model cannot be served, the termination message
of the container has one sentence with the reason.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import os
import pathlib
import sys
from collections.abc import Sequence

from federation.api import sentences
from federation.apps import bundle, contents, environment, errors
from federation.apps import lock as locks
from federation.flower import compatibility
from federation.models import personal_state, stored_models
from federation.runtime import interface
from federation.serving import client_certificates, predictors, server, server_objects, steps, stopping
from federation.system import fork_signals, hardening, parent_death, scratch, tasks
from federation.telemetry import logs
from federation.wire.network import addresses

_FAULTS = (
    stored_models.ModelUnreadable,
    errors.AppError,
    predictors.NoPredictor,
    client_certificates.Unusable,
    OSError,
)

_log = logs.get_logger(__name__)


def main(arguments: Sequence[str] | None = None) -> int:
    """Serve until SIGTERM. Return the exit code."""
    parser = argparse.ArgumentParser(prog="python -m federation.serving", description=__doc__)
    parser.add_argument("--model", type=pathlib.Path, required=True, help="the directory of a stored model")
    parser.add_argument("--name", default="", help="what clients call it (default: its training's name)")
    parser.add_argument("--version", default="", help="its version (default: its round)")
    parser.add_argument("--predictor", default="", help="module:function (default: what the app names)")
    parser.add_argument(
        server_objects.PERSONAL_STATE,
        metavar="DATASET",
        help="serve the state that was fitted on this dataset",
    )
    parser.add_argument("--listen", default="127.0.0.1:8080", help="HOST:PORT (default: 127.0.0.1:8080)")
    parser.add_argument("--tls", type=pathlib.Path, help="a directory with tls.crt, tls.key and ca.crt")
    parser.add_argument("--before", default="", help="the URL of the model of the step before this one")
    parser.add_argument("--after", default="", help="the URL of the model of the step after this one")
    parser.add_argument("--drain-seconds", type=float, default=stopping.DRAIN_SECONDS)
    parser.add_argument("--last-words", type=pathlib.Path, default=pathlib.Path(interface.TERMINATION_LOG))
    options = parser.parse_args(arguments)
    environment.activate_or_exit()
    parent_death.hold()
    parent_death.exit_on_sigterm()  # until it serves
    hardening.restrict_process()
    logs.configure("model-server")
    with scratch.directory("app") as place:
        try:
            model = _open(options, place / "app")
            serving = server.ModelServer(model, chain=steps.Chain(options.before, options.after))
            with fork_signals.reset_in_forks(stopping.SIGNALS):
                asyncio.run(_serve(serving, options.listen, options.tls, options.drain_seconds))
        except _FAULTS as error:
            _log.error("model not served", error=str(error))
            with contextlib.suppress(OSError):
                options.last_words.write_text(str(error))
            return 1
    if serving.is_predicting:
        parent_death.leave(0)
    return 0


def _open(options: argparse.Namespace, place: pathlib.Path) -> server.LoadedModel:
    """Load the model and its predictor. An app that is not stored with the model is installed."""
    stored = stored_models.open_model(options.model)
    _check_app(stored)
    app = None
    if stored.app is not None:
        bundle.unpack(stored.app, place)
        _check_environment(place)
        environment.link_files(place)
        app = place
        if refusal := compatibility.judge_running().describe_refusal():
            raise errors.UnfitLock(refusal)
    state = None
    if options.personal_state:
        file = options.model / personal_state.FILE
        try:
            state = personal_state.read(file, stored.card["sha256"], options.personal_state)
        except stored_models.ModelUnreadable as error:
            step = "ask the owner to delete the PVC with the service's models, so that they are fetched again"
            raise stored_models.ModelUnreadable(f"{error}; {step}") from error
    return server.load(
        stored, app, name=options.name, version=options.version, predictor=options.predictor, state=state
    )


def _check_app(stored: stored_models.StoredModel) -> None:
    """Refuse other code than the edge's owner has allowed. The card is no proof: an app has written it."""
    approved = os.environ.get(server_objects.APP_DIGEST_VARIABLE)
    actual = server_objects.NO_APP if stored.app is None else bundle.digest(stored.app)
    if approved is not None and actual != approved:
        raise stored_models.ModelUnreadable(
            f'the model is not served because its stored app is "{actual}", but the owner has allowed '
            f'"{approved}"; ask the owner to review the app, and to delete the PVC with its models so that '
            "they are fetched again"
        )


def _check_environment(app: pathlib.Path) -> None:
    """Refuse to answer with other packages than those of the training. Raises: AppError."""
    lock = None if environment.current() else locks.of_directory(app)
    needed = lock and contents.choose(lock, contents.Target.here(), contents.installed())
    if needed and needed.blobs:
        names = sentences.listed([blob.name for blob in needed.blobs], 3)
        raise errors.UnfitLock(
            f"this server lacks {names} of the app's lock; "
            "upgrade the hub or the edge, or serve the model in an image that has the locked packages"
        )


async def _serve(
    serving: server.ModelServer, listen: str, certificates: pathlib.Path | None, drain_seconds: float
) -> None:
    loop, stop_requested, again = asyncio.get_running_loop(), asyncio.Event(), asyncio.Event()

    def stop() -> None:
        (again if stop_requested.is_set() else stop_requested).set()

    for number in stopping.SIGNALS:
        loop.add_signal_handler(number, stop)
    renewal: asyncio.Task[None] | None = None
    try:
        tls = None if certificates is None else client_certificates.ServerTls(certificates)
        address = await serving.start(*addresses.split(listen), tls)
        if tls is not None:
            renewal = asyncio.create_task(tls.follow())
        _log.info("model served", address=address)
        await stop_requested.wait()
        serving.close_connections()
        await tasks.at_most(drain_seconds, again.wait())
    finally:
        if renewal is not None:
            renewal.cancel()
        await serving.stop()


if __name__ == "__main__":
    sys.exit(main())
