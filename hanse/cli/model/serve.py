"""`hanse serve`: answers requests with the model of a simulation or of a training, on this machine."""

from __future__ import annotations

import asyncio
import errno
import traceback
from typing import TYPE_CHECKING, Annotated

import typer

from federation.api.text import untrusted_text
from federation.serving import stopping
from federation.system import fork_signals, parent_death
from hanse.cli.common import options, output
from hanse.cli.model import local_models, stop_deadline
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.results import run_finder

if TYPE_CHECKING:
    from federation.serving import server

DEFAULT_PORT = 8080
STOP_SECONDS = 60.0
"""How long requests may go on after Ctrl-C."""
KILL_SECONDS = STOP_SECONDS + 25
"""When a server that could not stop is killed."""


def serve(
    run: Annotated[
        str | None,
        typer.Argument(
            metavar="RUN|NAMESPACE/NAME",
            help=f"{options.SIMULATION_OR_TRAINING}. The directory of a fetched model also works (default: "
            "the latest simulation that has a model).",
        ),
    ] = None,
    in_namespace: options.Namespace = "",
    app: local_models.App = None,
    edge: local_models.Edge = "",
    port: Annotated[
        int | None,
        typer.Option(
            help=f"The port, or 0 for any free one (default: {DEFAULT_PORT}, or a free one if that is in "
            "use).",
            metavar="PORT",
            min=0,
            max=65535,
        ),
    ] = None,
    address: Annotated[
        str,
        typer.Option(
            metavar="HOST", help="The address to listen on. Use 0.0.0.0 to allow other machines to connect."
        ),
    ] = "127.0.0.1",
    kserve: Annotated[
        bool,
        typer.Option("--kserve", help="Only print a KServe InferenceService for the training's model."),
    ] = False,
    hub_namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Serve a trained model on this machine, with a web form.

    The server speaks the Open Inference Protocol V2, and also accepts a plain row such as `{"age": 63}` or a
    list of rows. It calls the function that `predictor` specifies under `[tool.hanse]` in the app's
    pyproject.toml. Press Ctrl-C to stop it.

    Examples:
        # Serve the model of the latest simulation
        hanse serve
        # Serve a model from the hub
        hanse serve cardiology/hospitals --port 9000
    """
    session = options.session()
    if kserve and edge:
        raise Refused("--kserve serves the shared model on the hub; remove --edge")
    if kserve:
        _show_inference_service(session, run, in_namespace, hub_namespace, form)
        return
    with (
        local_models.loaded(session, run, in_namespace, hub_namespace, app, edge) as model,
        fork_signals.reset_in_forks(stopping.SIGNALS),
    ):
        serving = asyncio.run(_until_interrupted(model, address, port, form))
    if serving.is_predicting:
        parent_death.leave(0)


def _show_inference_service(
    session: Session,
    run: str | None,
    in_namespace: str,
    hub_namespace: str,
    form: output.Output,
) -> None:
    from hanse.hub.storage import kserve

    if run is None or not (in_namespace or run_finder.is_training(run)):
        raise Refused("--kserve needs a training on a cluster, as NAMESPACE/NAME")
    training = session.training_name(run, in_namespace)
    manifest = session.run(kserve.manifest, training, hub_namespace)
    output.show(output.Output.JSON if form is output.Output.JSON else output.Output.YAML, manifest)


async def _until_interrupted(
    model: server.LoadedModel, host: str, port: int | None, form: output.Output
) -> server.ModelServer:
    """Serve a model, and say where, until Ctrl-C or SIGTERM. Return the stopped server."""
    from federation.serving import server

    asked_to_stop = asyncio.Event()
    serving = server.ModelServer(model, has_form=True, on_failure=_show_failure)

    def on_signal() -> None:
        if asked_to_stop.is_set():
            serving.abandon_predictions()
        asked_to_stop.set()

    for number in stopping.SIGNALS:
        asyncio.get_running_loop().add_signal_handler(number, on_signal)
    try:
        url = f"http://{await _listen(serving, host, port)}"
    except OSError as error:
        await serving.stop()
        raise Refused(
            f"cannot listen at {host}, port {port}: {error.strerror or error}; choose another --port"
        ) from error
    request = server.request_line(url, model)
    text = f"{model.name}, version {model.version}, is served at {url}"
    if description := untrusted_text.one_line(model.predictor.description):
        text += f"\nmodel     {description}"
    text += f"\nquery it  {request}\nor open   {url}/ for a form"
    document = {"url": url, "model": model.name, "version": model.version, "sha256": model.sha256}
    with stop_deadline.enforced(KILL_SECONDS):
        output.result(form, text, {**document, "request": request})
        await asked_to_stop.wait()
        if serving.is_predicting:
            output.note(f"waiting up to {STOP_SECONDS:g} s for an answer; press Ctrl-C again to stop now")
        await serving.stop(STOP_SECONDS)
    return serving


def _show_failure(error: Exception) -> None:
    """The text may quote a request, so it goes only to this terminal, and not to the caller."""
    lines = "".join(traceback.format_exception(error)).splitlines()
    typer.echo("\n".join(["hanse: the predictor failed:", *untrusted_text.lines(lines)]), err=True)


async def _listen(serving: server.ModelServer, host: str, port: int | None) -> str:
    if port is not None:
        return await serving.start(host, port)
    try:
        return await serving.start(host, DEFAULT_PORT)
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        return await serving.start(host, 0)
