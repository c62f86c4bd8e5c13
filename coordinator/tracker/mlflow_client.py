"""A client for MLflow's HTTP interface, without its package.

MLflow's own client blocks for minutes while the server is down, and needs many packages.
https://mlflow.org/docs/latest/rest-api.html
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import dataclasses
import os
import pathlib
import ssl
import urllib.parse
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any, Final, TypeVar

import aiohttp
import pydantic

from coordinator.tracker import mlflow_answers
from federation import http_requests
from federation.api import reasons

IDLE_SECONDS: Final = 1.0
"""An idle connection is used again only this long. gunicorn closes it after 2 s, and uvicorn after 5 s."""
CONNECT_SECONDS: Final = 5.0
ANSWER_SECONDS: Final = 60.0
"""How long a request may take, up to the last byte of its answer."""
SLOWEST_BYTES_PER_SECOND: Final = 50_000
"""An upload gets more time, as for a link of this speed."""
MAXIMUM_ANSWER_BYTES: Final = 64 * 2**20
"""A run is returned with the last value of each metric. This is enough for 300,000 of them."""

MAXIMUM_ENTRIES: Final = 1000
"""The server's limit for the metrics, parameters and tags of one request together."""
MAXIMUM_PARAMETERS: Final = 100

MAXIMUM_DETAIL_CHARACTERS: Final = 300

USERNAME: Final = "MLFLOW_TRACKING_USERNAME"
PASSWORD: Final = "MLFLOW_TRACKING_PASSWORD"  # noqa: S105
TOKEN: Final = "MLFLOW_TRACKING_TOKEN"  # noqa: S105
"""The names that MLflow's own client uses for environment variables. A Secret has them as keys."""
CA: Final = "ca.crt"
"""The key in a Secret with certificates of the authorities that issued the server's certificate."""

_EXISTS: Final = "RESOURCE_ALREADY_EXISTS"
_MISSING: Final = "RESOURCE_DOES_NOT_EXIST"

_Shape = TypeVar("_Shape", bound=mlflow_answers.Answer)


class TrackerFailed(Exception):
    """The tracker did not take the data. The text is one sentence with the next step.

    reason: TrackerUnreachable if trying again may help, otherwise TrackerRefused.
    code: MLflow's error code, if it sent one.
    """

    def __init__(self, reason: reasons.TrainingReason, sentence: str, code: str = "") -> None:
        super().__init__(sentence)
        self.reason = reason
        self.code = code


@dataclasses.dataclass(frozen=True)
class Run:
    """A run as the server knows it."""

    id: str
    experiment: str
    artifacts: str
    """The URI of its files."""
    tags: Mapping[str, str] = dataclasses.field(default_factory=dict)
    parameters: frozenset[str] = frozenset()


class Client:
    """One connection to a server. `connect` makes it."""

    def __init__(self, session: aiohttp.ClientSession, url: str, headers: Mapping[str, str]) -> None:
        self._session = session
        self._headers = headers  # aiohttp would send the session's headers to the proxy, too
        self.url = url.rstrip("/")

    async def experiment(self, name: str) -> str:
        """Return the id of an experiment, which is created if it does not exist."""
        with _Ignoring(_MISSING):
            return await self._existing_experiment(name)
        with _Ignoring(_EXISTS):  # another run has created it meanwhile
            created = await self._post("experiments/create", {"name": name}, mlflow_answers.Experiment)
            return created.experiment_id
        return await self._existing_experiment(name)

    async def _existing_experiment(self, name: str) -> str:
        query = {"experiment_name": name}
        answer = await self._get("experiments/get-by-name", query, mlflow_answers.NamedExperiment)
        if answer.experiment.lifecycle_stage == "deleted":
            raise self._refused(f"the experiment {name} was deleted; restore it or name another")
        return answer.experiment.experiment_id

    async def find_run(self, experiment: str, tag: str, value: str) -> Run | None:
        """Return the run with this tag, if there is one."""
        quoted = value.replace("'", "")
        answer = await self._post(
            "runs/search",
            {
                "experiment_ids": [experiment],
                "filter": f"tags.`{tag}` = '{quoted}'",
                "run_view_type": "ACTIVE_ONLY",
                "max_results": 1,
                "order_by": ["attributes.start_time ASC"],
            },
            mlflow_answers.Runs,
        )
        return next(map(_run, answer.runs or ()), None)

    async def create_run(self, experiment: str, name: str, started_at: float, tags: Mapping[str, str]) -> Run:
        """Create a run. started_at: Unix seconds."""
        body = {
            "experiment_id": experiment,
            "run_name": name,
            "start_time": int(started_at * 1000),
            "tags": _pairs(tags),
        }
        return _run((await self._post("runs/create", body, mlflow_answers.CreatedRun)).run)

    async def log(
        self,
        run: Run,
        metrics: Sequence[Mapping[str, Any]] = (),
        parameters: Mapping[str, str] | None = None,
        tags: Mapping[str, str] | None = None,
    ) -> None:
        """Log up to MAXIMUM_ENTRIES entries, of them MAXIMUM_PARAMETERS parameters. It can be repeated."""
        body = {
            "run_id": run.id,
            "metrics": list(metrics),
            "params": _pairs(parameters),
            "tags": _pairs(tags),
        }
        await self._post("runs/log-batch", body, mlflow_answers.Answer)

    async def end_run(self, run: Run, status: str, ended_at: float) -> None:
        """Set a run's last status: FINISHED, FAILED or KILLED."""
        body = {"run_id": run.id, "status": status, "end_time": int(ended_at * 1000)}
        await self._post("runs/update", body, mlflow_answers.Answer)

    async def upload(self, run: Run, name: str, content: bytes | pathlib.Path) -> None:
        """Write a file of a run. name: its path below the run's files. Raises: OSError, TrackerFailed."""
        place = urllib.parse.urlsplit(run.artifacts)
        path = urllib.parse.quote(f"{place.path.strip('/')}/{name}")
        size = len(content) if isinstance(content, bytes) else (await asyncio.to_thread(content.stat)).st_size
        with contextlib.ExitStack() as stack:
            body = content if isinstance(content, bytes) else stack.enter_context(content.open("rb"))
            await self._request(
                "PUT", f"mlflow-artifacts/artifacts/{path}", mlflow_answers.Answer, size, data=body
            )

    async def register(self, run: Run, name: str, source: str, description: str) -> str:
        """Register a folder as a version of a model, unless the run has one. Return the version."""
        with _Ignoring(_EXISTS):
            await self._post("registered-models/create", {"name": name}, mlflow_answers.Answer)
        quoted = name.replace("'", "")
        query = {"filter": f"name='{quoted}' and run_id='{run.id}'", "max_results": "1"}
        registered = await self._get("model-versions/search", query, mlflow_answers.Versions)
        if registered.model_versions:
            return registered.model_versions[0].version
        body = {"name": name, "source": source, "run_id": run.id, "description": description}
        created = await self._post("model-versions/create", body, mlflow_answers.CreatedVersion)
        return created.model_version.version

    # -- requests --------------------------------------------------------------------------------

    async def _get(self, path: str, query: Mapping[str, str], shape: type[_Shape]) -> _Shape:
        return await self._request("GET", f"mlflow/{path}", shape, params=query)

    async def _post(self, path: str, body: Mapping[str, Any], shape: type[_Shape]) -> _Shape:
        return await self._request("POST", f"mlflow/{path}", shape, json=body)

    async def _request(
        self, method: str, path: str, shape: type[_Shape], upload_bytes: int = 0, **content: Any
    ) -> _Shape:
        """Send one request, and return its checked answer. Raises: TrackerFailed."""
        seconds = ANSWER_SECONDS + upload_bytes / SLOWEST_BYTES_PER_SECOND
        timeout = aiohttp.ClientTimeout(seconds, sock_connect=CONNECT_SECONDS, sock_read=ANSWER_SECONDS)
        try:
            async with self._session.request(
                method,
                f"{self.url}/api/2.0/{path}",
                headers=self._headers,
                allow_redirects=False,
                timeout=timeout,
                **content,
            ) as response:
                body = await http_requests.read(response, MAXIMUM_ANSWER_BYTES)
        except http_requests.TooLarge as error:
            raise self._not_mlflow(str(error)) from error
        except aiohttp.ClientConnectorCertificateError as error:
            raise self._refused(
                f"its certificate is not accepted ({error.certificate_error}); add {CA} to the Secret"
            ) from error
        except ssl.SSLError as error:
            raise self._refused(f"TLS fails ({error}); check whether it speaks https") from error
        except aiohttp.ClientHttpProxyError as error:  # its text has the proxy's password
            raise self._unreachable(f"the proxy answers with status {error.status}") from None
        except (aiohttp.ClientError, TimeoutError, ConnectionError) as error:
            raise self._unreachable(_short(str(error)) or f"no whole answer in {seconds:.0f} s") from error
        if response.status >= 300:
            raise self._rejection(response, body.decode(errors="replace"))
        try:
            return shape.model_validate_json(body.strip() or b"{}")
        except pydantic.ValidationError as error:
            raise self._not_mlflow(f"its answer to {path} has another form") from error

    def _rejection(self, response: aiohttp.ClientResponse, text: str) -> TrackerFailed:
        status = response.status
        if status < 400:
            where = response.headers.get("Location", "another address")
            return self._refused(f"it redirects to {_short(where)}; use that address")
        if status == 401:
            return self._refused(f"it requires credentials: set {USERNAME} and {PASSWORD}, or {TOKEN}")
        if status == 403:
            host = urllib.parse.urlsplit(self.url).netloc
            return self._refused(
                f"it forbids the request ({_short(text)}); let the user edit the experiment, or "
                f"start the server with --allowed-hosts {host}"
            )
        if status == 429 or status >= 500:
            return self._unreachable(f"status {status}: {_short(text)}")
        try:
            error = mlflow_answers.Error.model_validate_json(text)
        except pydantic.ValidationError:
            return self._not_mlflow(f"it answered with status {status}")
        return self._refused(_short(error.message or error.error_code), error.error_code)

    def _not_mlflow(self, why: str) -> TrackerFailed:
        sentence = f"{self.url} is not an MLflow server: {why}. Check the address."
        return TrackerFailed(reasons.TrainingReason.TRACKER_REFUSED, sentence)

    def _unreachable(self, why: str) -> TrackerFailed:
        return TrackerFailed(
            reasons.TrainingReason.TRACKER_UNREACHABLE,
            f"MLflow at {self.url} cannot be reached: {why.rstrip('.')}. Start it, or correct its address.",
        )

    def _refused(self, why: str, code: str = "") -> TrackerFailed:
        sentence = f"MLflow at {self.url} rejects the data: {why.rstrip('.')}."
        return TrackerFailed(reasons.TrainingReason.TRACKER_REFUSED, sentence, code)


@contextlib.asynccontextmanager
async def connect(url: str, credentials: Mapping[str, str]) -> AsyncIterator[Client]:
    """Yield a client. credentials: the values of a Secret, or environment variables, with MLflow's names.

    Raises: TrackerFailed.
    """
    try:
        address = urllib.parse.urlsplit(url)
        user, _, host = address.netloc.rpartition("@")
        url = address._replace(netloc=host).geturl()  # messages must not show a password
        headers = _authorization(credentials, urllib.parse.unquote(user))
        proxy = http_requests.proxy_for(url, os.environ)
        authorities = credentials.get(CA, "").encode("ascii", errors="ignore").decode()
        trusted = ssl.create_default_context(cadata=authorities) if authorities else True
    except (ValueError, ssl.SSLError) as error:
        why = f"{CA} has no certificate; save it as PEM" if isinstance(error, ssl.SSLError) else error
        sentence = f"The settings for MLflow cannot be used: {why}."
        raise TrackerFailed(reasons.TrainingReason.TRACKER_REFUSED, sentence) from error
    connector = aiohttp.TCPConnector(ssl=trusted, keepalive_timeout=IDLE_SECONDS)
    async with aiohttp.ClientSession(proxy=proxy, connector=connector) as session:
        yield Client(session, url, headers)
    await asyncio.sleep(0)  # let the connections close


def _authorization(credentials: Mapping[str, str], user: str) -> dict[str, str]:
    """Return the header, if any. user: NAME:PASSWORD from the URL, which counts last. Raises: ValueError."""
    if token := credentials.get(TOKEN, "").strip():
        if not token.isprintable():
            raise ValueError(f"{TOKEN} has a line break or a control character; remove it")
        return {"Authorization": f"Bearer {token}"}
    if name := credentials.get(USERNAME, "").strip():
        user = f"{name}:{credentials.get(PASSWORD, '').strip()}"
    return {"Authorization": f"Basic {base64.b64encode(user.encode()).decode()}"} if user else {}


@dataclasses.dataclass(frozen=True)
class _Ignoring:
    """Like contextlib.suppress, for one of MLflow's error codes."""

    code: str

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        return isinstance(error, TrackerFailed) and error.code == self.code


def _run(answer: mlflow_answers.Run) -> Run:
    tags, parameters = (answer.data.tags, answer.data.params) if answer.data else (None, None)
    return Run(
        id=answer.info.run_id,
        experiment=answer.info.experiment_id,
        artifacts=answer.info.artifact_uri,
        tags={tag.key: tag.value or "" for tag in tags or ()},
        parameters=frozenset(parameter.key for parameter in parameters or ()),
    )


def _pairs(values: Mapping[str, str] | None) -> list[dict[str, str]]:
    return [{"key": key, "value": value} for key, value in (values or {}).items()]


def _short(text: str) -> str:
    line = " ".join(text.split())
    return line if len(line) <= MAXIMUM_DETAIL_CHARACTERS else f"{line[:MAXIMUM_DETAIL_CHARACTERS]} …"
