"""Calls an MLflow server through MLflow's own client, mlflow-skinny.

That library is configured with environment variables, which `connect` sets, and importing it takes seconds.
Call `connect` only in the tracker's own process: `coordinator.tracker` on a cluster, or `worker` for a
simulation. In a notebook, it would change the settings of the user's own MLflow.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import functools
import os
import pathlib
import re
import socket
import ssl
import tempfile
import threading
import urllib.parse
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from typing import Any, Final, TypeVar

from coordinator.tracker import mlflow_requests
from federation import http_requests
from federation.api.statuses import reasons

CONNECT_SECONDS: Final = 5.0
ANSWER_SECONDS: Final = 60
"""How long a request may take, up to the last byte of its response. MLflow only limits each read."""
SLOWEST_BYTES_PER_SECOND: Final = 50_000
"""An upload gets additional time, enough for a link of this speed."""

MAXIMUM_ENTRIES: Final = 1000
"""The server's limit for the metrics, parameters and tags of one request together."""

CA: Final = "ca.crt"
"""The key in a Secret that holds the certificates of the CAs that issued the server's certificate."""
CA_FILE: Final = "MLFLOW_TRACKING_SERVER_CERT_PATH"
"""MLflow's variable for a file with such certificates."""

WORKSPACE: Final = "MLFLOW_WORKSPACE"
"""MLflow's variable, and the key in a Secret, that selects a team's part of a shared server."""

FIXED_SETTINGS: Final = {
    "MLFLOW_DISABLE_TELEMETRY": "true",
    "MLFLOW_ALLOW_HTTP_REDIRECTS": "false",  # the data must reach only the address that the user gave
    "MLFLOW_ENABLE_PROXY_MULTIPART_UPLOAD": "false",  # for the same reason
    "MLFLOW_HTTP_REQUEST_MAX_RETRIES": "0",  # its retries take minutes, and the whole export is retried
    "MLFLOW_SUPPRESS_PRINTING_URL_TO_STDOUT": "true",
    "MLFLOW_CONFIGURE_LOGGING": "false",
    "MLFLOW_TRACKING_AUTH": mlflow_requests.NAME,
}

_EXISTS: Final = "RESOURCE_ALREADY_EXISTS"

_Result = TypeVar("_Result")


class TrackerFailed(Exception):
    """The tracker has not received the data. The text is a sentence with the next step.

    Attributes:
        reason: TrackerUnreachable if a later attempt may work, otherwise TrackerRefused.
        code: MLflow's error code, if the server has sent one.
    """

    def __init__(self, reason: reasons.TrainingReason, message: str, code: str = "") -> None:
        super().__init__(message)
        self.reason = reason
        self.code = code


@dataclasses.dataclass(frozen=True)
class Run:
    """A run in MLflow.

    Attributes:
        artifacts: The URI of the run's files.
        parameters: The names of the parameters that it already has.
    """

    id: str
    experiment: str
    artifacts: str
    tags: Mapping[str, str] = dataclasses.field(default_factory=dict)
    parameters: frozenset[str] = frozenset()


class Client:
    """The calls that an export needs, each of which can raise TrackerFailed. `connect` creates it."""

    def __init__(self, url: str, workspace: str) -> None:
        import mlflow

        mlflow_requests.register()
        self.url, self.workspace = url, workspace
        self._mlflow = mlflow.MlflowClient(tracking_uri=url, registry_uri=url)

    async def experiment(self, name: str) -> str:
        """Return the id of an experiment, which is created if it does not exist."""
        find = functools.partial(self._mlflow.get_experiment_by_name, name)
        if (experiment := await self._call(find)) is None:
            with _unless_it_exists():  # another run may have created it meanwhile
                await self._call(lambda: self._mlflow.create_experiment(name))
            experiment = await self._call(find)
        if experiment is None or not experiment.experiment_id:
            raise _not_mlflow(self.url, "its response has no experiment")
        if experiment.lifecycle_stage == "deleted":
            raise _refused(self.url, f"the experiment {name} was deleted; restore it or name another")
        return str(experiment.experiment_id)

    async def find_run(self, experiment: str, tag: str, value: str) -> Run | None:
        """Return the oldest run with this tag, if there is one."""
        condition = f"tags.`{tag}` = {_quote(value)}"
        oldest_first = ["attributes.start_time ASC"]
        runs = await self._call(
            lambda: self._mlflow.search_runs([experiment], condition, max_results=1, order_by=oldest_first)
        )
        return next(map(_convert_run, runs), None)

    async def create_run(self, experiment: str, name: str, started_at: float, tags: Mapping[str, str]) -> Run:
        """Create a run that began at `started_at`, in Unix seconds."""
        start_ms = int(started_at * 1000)
        run = await self._call(lambda: self._mlflow.create_run(experiment, start_ms, dict(tags), name))
        return _convert_run(run)

    async def log(
        self,
        run: Run,
        metrics: Sequence[Mapping[str, Any]] = (),
        parameters: Mapping[str, str] | None = None,
        tags: Mapping[str, str] | None = None,
    ) -> None:
        """Log entries. It is safe to repeat, and up to MAXIMUM_ENTRIES metrics and tags arrive together."""
        from mlflow import entities

        batch = (
            [entities.Metric(**metric) for metric in metrics],
            [entities.Param(key, value) for key, value in (parameters or {}).items()],
            [entities.RunTag(key, value) for key, value in (tags or {}).items()],
        )
        await self._call(lambda: self._mlflow.log_batch(run.id, *batch, synchronous=True))

    async def end_run(self, run: Run, status: str, ended_at: float) -> None:
        """Set a run's final status: FINISHED, FAILED or KILLED."""
        await self._call(lambda: self._mlflow.set_terminated(run.id, status, int(ended_at * 1000)))

    async def upload(self, run: Run, name: str, content: bytes | pathlib.Path) -> None:
        """Write the file at the path `name` below a run's artifacts. Raises: OSError, TrackerFailed."""
        from mlflow.store.artifact import http_artifact_repo

        # MlflowClient.log_artifact would send the credentials to any host that the run's URI contains.
        place = urllib.parse.quote(urllib.parse.urlsplit(run.artifacts).path.strip("/"))
        artifacts = http_artifact_repo.HttpArtifactRepository(
            f"{self.url}/api/2.0/mlflow-artifacts/artifacts/{place}"
        )
        folder, _, file_name = name.rpartition("/")
        with _as_file(file_name, content) as file:
            seconds = file.stat().st_size / SLOWEST_BYTES_PER_SECOND
            await self._call(lambda: artifacts.log_artifact(str(file), folder or None), seconds)

    async def register(self, run: Run, name: str, source: str, description: str) -> str:
        """Register a folder as a version of a model, unless the run already has one. Return the version."""
        with _unless_it_exists():
            await self._call(lambda: self._mlflow.create_registered_model(name))
        condition = f"name={_quote(name)} and run_id='{run.id}'"
        versions = await self._call(lambda: self._mlflow.search_model_versions(condition, max_results=1))
        if versions:
            return str(versions[0].version)
        create = functools.partial(
            self._mlflow.create_model_version, description=description, await_creation_for=0
        )
        return str((await self._call(lambda: create(name, source, run.id))).version)

    async def _call(self, request: Callable[[], _Result], extra_seconds: float = 0.0) -> _Result:
        """Run a blocking call of MLflow's client, and give up on it after ANSWER_SECONDS."""
        result: concurrent.futures.Future[_Result] = concurrent.futures.Future()
        result.set_running_or_notify_cancel()

        def call() -> None:
            try:
                result.set_result(request())
            except Exception as error:
                result.set_exception(self._explain(error))

        # Python would wait for a thread of asyncio.to_thread before it exits, however long the server takes.
        threading.Thread(target=call, name="mlflow", daemon=True).start()
        seconds = ANSWER_SECONDS + extra_seconds
        try:
            async with asyncio.timeout(seconds):
                return await asyncio.wrap_future(result)
        except TimeoutError:
            raise _unreachable(self.url, f"no complete response in {seconds:.0f} s") from None

    def _explain(self, error: Exception) -> TrackerFailed:
        """Translate an error of MLflow's client, which wraps those of requests, urllib3 and ssl."""
        from mlflow import exceptions

        causes = list(_list_causes(error))
        match next((cause for cause in causes if isinstance(cause, _DECISIVE)), None):
            case mlflow_requests.RejectedError(status=status) as rejection:
                return self._explain_status(status, str(rejection))
            case http_requests.TooLarge() as excess:
                return _not_mlflow(self.url, str(excess))
            case ssl.SSLCertVerificationError() as failure:
                return _refused(
                    self.url, f"its certificate is not accepted ({failure}); add {CA} to the Secret"
                )
            case ssl.SSLError() as failure:
                return _refused(self.url, f"TLS fails ({failure}); check whether it speaks https")
        if (
            isinstance(error, exceptions.MlflowException)
            and error.error_code == "FEATURE_DISABLED"
            and self.workspace
        ):
            step = f"start it with --enable-workspaces, or remove {WORKSPACE}"
            return _refused(self.url, f'it has no workspaces, but "{self.workspace}" was selected; {step}')
        if isinstance(error, exceptions.MlflowException) and (
            isinstance(error, exceptions.RestException) or error.error_code == "INVALID_PARAMETER_VALUE"
        ):
            return _refused(self.url, _shorten(error.message), error.error_code)
        if (response := getattr(error, "response", None)) is not None:  # of an upload
            return _refused(self.url, _shorten(response.text))
        if any(isinstance(cause, OSError) for cause in causes):
            # Only the innermost error is certain not to contain the proxy's URL with its password.
            return _unreachable(self.url, _shorten(str(causes[-1])))
        return _not_mlflow(self.url, _shorten(str(error)))

    def _explain_status(self, status: int, detail: str) -> TrackerFailed:
        if status < 400:
            return _refused(self.url, f"it redirects to {_shorten(detail)}; use that address")
        if status == 401:
            user, password, token = mlflow_requests.CREDENTIALS
            return _refused(self.url, f"it requires credentials: set {user} and {password}, or {token}")
        if status == 403:
            return _refused(
                self.url,
                f"it forbids the request ({_shorten(detail)}); let the user edit the experiment, or "
                f"start the server with --allowed-hosts {urllib.parse.urlsplit(self.url).netloc}",
            )
        return _unreachable(self.url, f"status {status}: {_shorten(detail)}")


_DECISIVE: Final = (mlflow_requests.RejectedError, http_requests.TooLarge, ssl.SSLError)


@contextlib.asynccontextmanager
async def connect(url: str, credentials: Mapping[str, str]) -> AsyncIterator[Client]:
    """Yield a client for a server. While it is open, the environment has only Hanse's settings for MLflow.

    Args:
        credentials: The values of a Secret, or environment variables, with MLflow's names.

    Raises: TrackerFailed, OSError.
    """
    address = urllib.parse.urlsplit(url.rstrip("/"))
    url = address._replace(netloc=address.netloc.rpartition("@")[2]).geturl()
    with tempfile.TemporaryDirectory(prefix="hanse-tracker-") as scratch:
        try:
            proxy = http_requests.proxy_for(url, os.environ)
            mlflow_requests.build_authorization(credentials)
            workspace = credentials.get(WORKSPACE, "").strip()
            if not re.fullmatch(r"[\w.-]*", workspace, re.ASCII):
                raise ValueError(f"{WORKSPACE} is not a name; use only letters, digits and hyphens")
            settings = {
                **FIXED_SETTINGS,
                WORKSPACE: workspace,
                **{name: credentials[name] for name in mlflow_requests.CREDENTIALS if name in credentials},
                **_choose_trusted(credentials.get(CA, ""), pathlib.Path(scratch)),
                "MLFLOW_HTTP_REQUEST_TIMEOUT": str(max(1, int(ANSWER_SECONDS))),
                "all_proxy" if proxy else "no_proxy": proxy or "*",
            }
            await asyncio.to_thread(_check_reachable, url, proxy)
        except (ValueError, ssl.SSLError) as error:
            why = f"{CA} has no certificate; save it as PEM" if isinstance(error, ssl.SSLError) else error
            sentence = f"The settings for MLflow cannot be used: {why}."
            raise TrackerFailed(reasons.TrainingReason.TRACKER_REFUSED, sentence) from error
        with _environment(settings):
            yield Client(url, workspace)


def import_library() -> None:
    """Import MLflow ahead of the first `connect`, which otherwise does it."""
    with _environment(FIXED_SETTINGS):
        import mlflow  # noqa: F401


def _choose_trusted(authorities: str, scratch: pathlib.Path) -> dict[str, str]:
    """Return the setting for these certificates, or else for the system's. Raises: ssl.SSLError, OSError.

    Without the setting, requests would trust only certifi's list, which has no company's own CA.
    """
    if certificates := authorities.encode("ascii", errors="ignore").decode():
        ssl.create_default_context(cadata=certificates)
        (scratch / CA).write_text(certificates)
        return {CA_FILE: str(scratch / CA)}
    system = ssl.get_default_verify_paths()
    place = system.cafile or system.capath
    return {CA_FILE: place} if place else {}


def _check_reachable(url: str, proxy: str | None) -> None:
    """Fail within CONNECT_SECONDS if nothing accepts connections. MLflow would wait for ANSWER_SECONDS."""
    peer = urllib.parse.urlsplit(proxy or url)
    port = peer.port or (443 if peer.scheme == "https" else 80)
    try:
        socket.create_connection((peer.hostname, port), CONNECT_SECONDS).close()
    except OSError as error:
        raise _unreachable(url, f"the proxy does not respond: {error}" if proxy else str(error)) from error


@contextlib.contextmanager
def _environment(settings: Mapping[str, str]) -> Iterator[None]:
    """Replace all variables for MLflow and proxies, so that MLFLOW_TRACKING_INSECURE_TLS has no effect."""
    replaced = [name for name in os.environ if name.startswith("MLFLOW_") or name.lower().endswith("_proxy")]
    previous = {name: os.environ.pop(name) for name in replaced}
    os.environ.update(settings)
    try:
        yield
    finally:
        for name in settings:
            os.environ.pop(name, None)
        os.environ.update(previous)


@contextlib.contextmanager
def _as_file(name: str, content: bytes | pathlib.Path) -> Iterator[pathlib.Path]:
    """Yield a temporary file with this name, because MLflow names an artifact after its local file."""
    with tempfile.TemporaryDirectory(prefix="hanse-tracker-") as directory:
        file = pathlib.Path(directory, name)
        if isinstance(content, bytes):
            file.write_bytes(content)
        else:
            content.open("rb").close()  # an unreadable file must not look like a fault of the server
            file.symlink_to(content.absolute())
        yield file


@contextlib.contextmanager
def _unless_it_exists() -> Iterator[None]:
    try:
        yield
    except TrackerFailed as error:
        if error.code != _EXISTS:
            raise


def _list_causes(error: BaseException | None) -> Iterator[BaseException]:
    while error is not None:
        yield error
        error = error.__cause__ or error.__context__


def _convert_run(run: Any) -> Run:
    info = run.info
    return Run(info.run_id, info.experiment_id, info.artifact_uri, run.data.tags, frozenset(run.data.params))


def _quote(value: str) -> str:
    """Return a string literal for a search filter, which has no escape for a quote."""
    return "'{}'".format(value.replace("'", ""))


def _not_mlflow(url: str, why: str) -> TrackerFailed:
    sentence = f"{url} is not an MLflow server: {why.rstrip('.')}. Check the address."
    return TrackerFailed(reasons.TrainingReason.TRACKER_REFUSED, sentence)


def _unreachable(url: str, why: str) -> TrackerFailed:
    sentence = f"MLflow at {url} cannot be reached: {why.rstrip('.')}. Start it, or correct its address."
    return TrackerFailed(reasons.TrainingReason.TRACKER_UNREACHABLE, sentence)


def _refused(url: str, why: str, code: str = "") -> TrackerFailed:
    sentence = f"MLflow at {url} rejects the data: {why.rstrip('.')}."
    return TrackerFailed(reasons.TrainingReason.TRACKER_REFUSED, sentence, code)


def _shorten(text: str, maximum_characters: int = 300) -> str:
    line = " ".join(text.split())
    return line if len(line) <= maximum_characters else f"{line[:maximum_characters]} …"
