"""The model server over HTTP: predictions, refusals, limits and metrics."""

from __future__ import annotations

import asyncio
import contextlib
import csv
import gzip
import hashlib
import http.client
import json
import os
import re
import socket
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import aiohttp
import numpy as np
import pytest

from federation.models.stored_models import StoredModel
from federation.serving import client_certificates, predictors, protocol, server, steps
from federation.trust import identity as identities
from tests.fakes import certificates, stored_models, waiting

CLIENTS = Path(__file__).resolve().parents[3] / ".venv-model-clients" / "bin" / "python"
ZURICH = stored_models.HOSPITALS / "edges" / "zurich" / "data" / "zurich.csv"


@pytest.fixture
def path() -> Iterator[None]:
    """An app's directory stays on the path only for one test."""
    before = list(sys.path)
    yield
    sys.path[:] = before


@pytest.fixture
def trained(path: None) -> dict[str, Any]:
    """A model that the hospitals' app has trained on one hospital's rows."""
    sys.path.insert(0, str(stored_models.HOSPITALS / "app"))
    from heart import data, model

    features, labels, _ = data.load(ZURICH)
    arrays = model.train(model.new(), features, labels, steps=20, learning_rate=0.3, weight_decay=0.01)
    return dict(arrays)


@pytest.fixture
def hospitals(trained: dict[str, Any]) -> server.LoadedModel:
    """That model with the app's predictor."""
    return server.LoadedModel(
        "hospitals", "20", "3e0a", predictors.load(stored_models.HOSPITALS / "app", StoredModel(trained, {}))
    )


def of(call: Any, **attributes: Any) -> server.LoadedModel:
    for name, value in attributes.items():
        setattr(call, name, value)
    return server.LoadedModel("m", "1", "00", predictors.Predictor(call, "app:load"))


def request(**columns: list[float | None]) -> dict[str, Any]:
    return {
        "inputs": [
            {"name": name, "shape": [len(values)], "datatype": "FP64", "data": values}
            for name, values in columns.items()
        ]
    }


async def test_patients_get_the_risk_that_the_model_gives_them(
    trained: dict[str, Any], hospitals: server.LoadedModel
) -> None:
    """The risks are those of the evaluation. What was not measured is null, or its column is left out."""
    from heart import data, model

    features, _, _ = data.load(ZURICH)
    want = model.probabilities(trained, features).tolist()
    with ZURICH.open(newline="") as file:
        rows = list(csv.DictReader(file))
    columns = {name: [float(row[name]) if row[name] else None for row in rows] for name in data.COLUMNS[:-1]}
    assert set(columns.pop("chol")) == {0.0}  # Zurich has not measured cholesterol
    assert None in columns["thal"]

    async with server.serving(hospitals) as url, aiohttp.ClientSession() as session:
        async with session.post(f"{url}/v2/models/hospitals/infer", json=request(**columns)) as answer:
            (risk,) = (await answer.json())["outputs"]
        assert risk["data"] == want
        for _ in range(9):  # 123 patients each
            async with session.post(f"{url}/v2/models/hospitals/infer", json=request(**columns)) as answer:
                assert answer.status == 200
        async with session.get(f"{url}/metrics") as answer:
            exposition = await answer.text()
        assert 'hanse_model_input_missing_ratio{input="sex",model="hospitals",version="20"} 0.0' in exposition
        assert 'hanse_model_input_shift{input="age"' in exposition

        refused = request(age=[63], sex=[1])
        async with session.post(f"{url}/v2/models/hospitals/infer", json=refused) as answer:
            assert (answer.status, await answer.json()) == (400, {"error": "the model needs the input cp"})
        impossible = request(age=[63], sex=[1], cp=[9])
        async with session.post(f"{url}/v2/models/hospitals/infer", json=impossible) as answer:
            assert answer.status == 400
            assert "patient 1, column cp: 9 is no value that it can have" in await answer.text()


async def test_metadata_and_errors_follow_the_protocol(hospitals: server.LoadedModel) -> None:
    """Every answer is JSON; one with an error has the key `error`."""
    expected = {
        "/v2": (200, "extensions"),
        "/v2/health/live": (200, "live"),
        "/v2/health/ready": (200, "ready"),
        "/v2/models/hospitals": (200, "inputs"),
        "/v2/models/hospitals/ready": (200, "ready"),
        "/v2/models/hospitals/versions/20": (200, "outputs"),
        "/v2/models/hospitals/versions/19": (404, "error"),
        "/v2/models/lungs/ready": (404, "error"),
        "/v2/models/hospitals/infer": (405, "error"),
        "/nothing": (404, "error"),
    }
    async with server.serving(hospitals) as url, aiohttp.ClientSession() as session:
        for place, (status, key) in expected.items():
            async with session.get(url + place) as answer:
                assert (answer.status, key in await answer.json()) == (status, True), place


@pytest.mark.promise("A web page cannot query a model that is served on loopback")
async def test_a_server_on_loopback_refuses_a_foreign_host() -> None:
    statuses = {"localhost:1": 200, "127.0.0.1": 200, "other.example": 403, "localhost.example": 403}
    async with server.serving(of(lambda inputs: inputs)) as url, aiohttp.ClientSession() as session:
        for host, status in statuses.items():
            async with session.get(f"{url}/v2", headers={"Host": host}) as answer:
                assert answer.status == status, host


async def test_a_server_on_all_interfaces_accepts_the_host_that_a_proxy_keeps() -> None:
    model = of(lambda inputs: inputs)
    async with server.serving(model, "0.0.0.0") as url, aiohttp.ClientSession() as session:
        local_url = url.replace("0.0.0.0", "127.0.0.1")
        async with session.get(f"{local_url}/v2", headers={"Host": "other.example"}) as answer:
            assert answer.status == 200


async def test_more_work_than_the_limits_allow_is_refused() -> None:
    """Probes are answered while a prediction runs. What exceeds a limit gets an error at once."""
    has_begun, may_end = threading.Event(), threading.Event()

    def slow(inputs: Any) -> Any:
        has_begun.set()
        may_end.wait()
        return inputs

    limits = server.Limits(body_bytes=1000, in_progress=1, stall_seconds=0.01)
    async with server.serving(of(slow), limits=limits) as url, aiohttp.ClientSession() as session:
        place = f"{url}/v2/models/m/infer"

        async def ask(**how: Any) -> tuple[int, str]:
            async with session.post(place, **how) as answer:
                return answer.status, (await answer.json()).get("error", "")

        first = asyncio.create_task(ask(json=request(age=[63])))
        await asyncio.to_thread(has_begun.wait)
        async with session.get(f"{url}/v2/health/live") as answer:
            assert answer.status == 200
        assert await ask(json=request(age=[63])) == (
            503,
            "the server has too many requests in progress; try again",
        )
        may_end.set()
        assert await first == (200, "")

        assert (await ask(data=b"1" * 1001))[0] == 413
        bomb = gzip.compress(b" " * 1_000_000)
        assert (await ask(data=bomb, headers={"Content-Encoding": "gzip"}))[0] == 413

        async def never_ends() -> Any:
            yield b"{"
            await asyncio.Event().wait()

        assert await ask(data=never_ends()) == (408, "the body has stalled for 0.01 s")


@pytest.mark.parametrize(
    ("limits", "third_bytes", "headers", "is_refused"),
    [
        (server.Limits(body_bytes=500, bytes_in_progress=900), 300, {}, False),
        (server.Limits(body_bytes=500, bytes_in_progress=900), 301, {}, True),
        (server.Limits(body_bytes=500, bytes_in_progress=900), 100, {"Content-Encoding": "identity"}, False),
        (server.Limits(body_bytes=300, in_progress=3), 300, {}, False),
        (server.Limits(body_bytes=300, in_progress=2), 100, {}, True),
    ],
)
async def test_requests_in_progress_share_the_limits_and_give_them_back(
    limits: server.Limits, third_bytes: int, headers: dict[str, str], is_refused: bool
) -> None:
    """Two requests of 300 bytes wait for the rest of their bodies, and a third arrives. Twice."""
    body = json.dumps(request(age=[63])).encode()
    async with (
        server.serving(of(lambda inputs: inputs), limits=limits) as url,
        aiohttp.ClientSession() as session,
    ):

        async def ask(data: Any, sent_headers: dict[str, str]) -> int:
            async with session.post(f"{url}/v2/models/m/infer", data=data, headers=sent_headers) as answer:
                return answer.status

        async def slowly(may_end: asyncio.Event) -> Any:
            yield body
            await may_end.wait()
            yield b" " * (300 - len(body))

        async def are_two_in_progress() -> bool:
            async with session.get(f"{url}/metrics") as answer:
                return bool(re.search(r"in_progress\S* 2\.0", await answer.text()))

        for _ in range(2):
            may_end = asyncio.Event()
            slow = asyncio.gather(*(ask(slowly(may_end), {"Content-Length": "300"}) for _ in range(2)))
            await waiting.until_answer(are_two_in_progress)
            assert await ask(body.ljust(third_bytes), headers) == (503 if is_refused else 200)
            may_end.set()
            assert await slow == [200, 200]


async def test_a_failing_predictor_says_nothing_about_patients(capsys: pytest.CaptureFixture[str]) -> None:
    """Neither the answer nor the log has the text of an exception, which may quote values."""

    def failing(inputs: Any) -> Any:
        raise KeyError(f"a patient of {inputs['age'][0]} years")

    async with server.serving(of(failing)) as url, aiohttp.ClientSession() as session:
        async with session.post(f"{url}/v2/models/m/infer", json=request(age=[4711])) as answer:
            assert answer.status == 500
            assert "KeyError" in (answer_text := await answer.text())
        async with session.get(f"{url}/metrics") as answer:
            assert 'hanse_model_requests_total{code="500",model="m",version="1"} 1.0' in await answer.text()
    captured = capsys.readouterr()
    assert "4711" not in answer_text + captured.out + captured.err


async def test_kept_connections_are_closed_now_and_then() -> None:
    """So a client that keeps its connection reaches replicas that were started later."""
    async with server.serving(of(lambda inputs: inputs)) as url, aiohttp.ClientSession() as session:
        closed = 0
        for _ in range(server.REQUESTS_PER_CONNECTION):
            async with session.post(f"{url}/v2/models/m/infer", json=request(age=[63])) as answer:
                assert answer.status == 200
                closed += answer.headers.get("Connection") == "close"
        assert closed == 1


@pytest.mark.full
async def test_the_clients_of_triton_and_kserve(hospitals: server.LoadedModel) -> None:
    """Both get their predictions with binary tensors and with JSON, and understand metadata and errors."""
    if not CLIENTS.exists():
        pytest.skip("python3 tools/environment.py .venv-model-clients model-clients")
    script = stored_models.HOSPITALS.parents[1] / "tests" / "fakes" / "model_clients.py"
    columns = {"age": [63, 41], "sex": [1, 0], "cp": [4, 2], "chol": [233, float("nan")]}
    want = hospitals.predictor({name: np.array(values) for name, values in columns.items()})["risk"].tolist()
    async with server.serving(hospitals) as url:
        command = [str(CLIENTS), str(script), url, "hospitals"]
        done = await asyncio.to_thread(
            subprocess.run, command, input=json.dumps(columns), capture_output=True, text=True
        )
    assert done.returncode == 0, done.stderr
    for client, result in json.loads(done.stdout).items():
        assert result["risk"] == want, client
        assert result["live"], client
        assert result["ready"], client
        assert result["id"] == "17", client
    assert (
        json.loads(done.stdout)["triton, binary"]["refusal"] == "there is no model other here, only hospitals"
    )


async def test_clients_need_a_certificate_if_the_server_has_one(tmp_path: Path) -> None:
    """Certificates of a hub's authority fit. Probes are answered without one."""
    authority = certificates.Authority()
    own = authority.server(
        identities.CoordinatorIdentity(certificates.TRUST_DOMAIN), dns=["heart.cardiology.svc"]
    )
    theirs = authority.client(identities.ClusterIdentity(certificates.TRUST_DOMAIN, "zurich"))
    foreign = certificates.Authority().client(identities.ClusterIdentity(certificates.TRUST_DOMAIN, "zurich"))
    for name, issued in (("own", own), ("theirs", theirs), ("foreign", foreign)):
        (tmp_path / name).mkdir()
        files = {"tls.crt": issued.chain_pem, "tls.key": issued.key_pem, "ca.crt": issued.bundle_pem}
        for file, content in files.items():
            (tmp_path / name / file).write_bytes(content)

    def trusting(client: str = "") -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=tmp_path / "own" / "ca.crt")
        if client:
            context.load_cert_chain(tmp_path / client / "tls.crt", tmp_path / client / "tls.key")
        return context

    serving = server.ModelServer(of(lambda inputs: inputs))
    address = await serving.start("127.0.0.1", 0, client_certificates.ServerTls(tmp_path / "own"))

    async def ask(path: str, client: str = "") -> int:
        how: dict[str, Any] = {"ssl": trusting(client), "server_hostname": "heart.cardiology.svc"}
        async with (
            aiohttp.ClientSession() as session,
            session.get(f"https://{address}{path}", **how) as answer,
        ):
            return answer.status

    try:
        assert await ask("/v2/models/m", "theirs") == 200
        assert await ask("/v2/models/m") == 403
        assert await ask("/metrics") == 403
        assert await ask("/v2/health/ready") == 200
        with pytest.raises(aiohttp.ClientError):
            await ask("/v2/health/ready", "foreign")
    finally:
        await serving.stop()


async def test_steps_before_and_after_the_model(hospitals: server.LoadedModel) -> None:
    """A step is a server of the same protocol. Clients see one model, in either form of tensors."""

    def years(inputs: Any) -> Any:
        if (inputs["born"] > 2026).any():
            raise ValueError("born must not be in the future")
        return {"age": 2026 - inputs["born"], "sex": inputs["sex"], "cp": inputs["cp"]}

    def words(inputs: Any) -> Any:
        return {"advice": np.where(inputs["risk"] == max(inputs["risk"]), "see a doctor", "return in a year")}

    born = dict.fromkeys(("born", "sex", "cp"), "FP64")
    first, last = of(years, inputs=born), of(words, outputs={"advice": "BYTES"})
    async with (
        server.serving(first) as before,
        server.serving(last) as after,
        aiohttp.ClientSession() as session,
    ):
        chain = steps.Chain(f"{before}/v2/models/m", f"{after}/v2/models/m")
        serving = server.ModelServer(hospitals, chain=chain)
        url = f"http://{await serving.start('127.0.0.1', 0)}/v2/models/hospitals"
        try:
            for is_binary in (False, True):
                body = request(born=[1950, 1990], sex=[1, 0], cp=[4, 2]) | {"id": "17"}
                body["parameters"] = {"binary_data_output": is_binary}
                async with session.post(f"{url}/infer", json=body) as answer:
                    data = await answer.read()
                length = int(answer.headers.get(protocol.JSON_LENGTH, len(data)))
                head = json.loads(data[:length])
                assert (head["model_name"], head["model_version"], head["id"]) == ("hospitals", "20", "17")
                assert ("data" in head["outputs"][0]) is not is_binary
                assert b"see a doctor" in data
                assert b"return in a year" in data
            async with session.post(f"{url}/infer", json=request(born=[2040], sex=[1], cp=[4])) as answer:
                assert (answer.status, await answer.json()) == (
                    400,
                    {"error": "born must not be in the future"},
                )
            async with session.get(url.replace("models/hospitals", "health/ready")) as answer:
                assert answer.status == 200
            async with session.get(url) as answer:
                about = await answer.json()
            assert [tensor["name"] for tensor in about["inputs"]] == list(born)
            assert about["outputs"] == [{"name": "advice", "datatype": "BYTES", "shape": [-1]}]
        finally:
            await serving.stop()
    async with server.serving(hospitals) as url:
        pass
    serving = server.ModelServer(hospitals, chain=steps.Chain(f"{url}/v2/models/hospitals"))
    address = await serving.start("127.0.0.1", 0)
    async with aiohttp.ClientSession() as session:
        place = f"http://{address}/v2/models/hospitals/infer"
        async with session.post(place, json=request(age=[63])) as answer:
            assert answer.status == 502
            assert "the step before does not answer" in await answer.text()
        async with session.get(f"http://{address}/v2/health/ready") as answer:
            assert answer.status == 503
    await serving.stop()


async def test_plain_values_are_answered_or_get_a_request_that_is(hospitals: server.LoadedModel) -> None:
    async with server.serving(hospitals) as url, aiohttp.ClientSession() as session:

        async def ask(content: Any) -> Any:
            async with session.post(f"{url}{hospitals.path}/infer", json=content) as answer:
                return await answer.json()

        assert await ask({"age": 78, "sex": 1, "cp": 4}) == await ask(request(age=[78], sex=[1], cp=[4]))
        rows: Any = {"age": [78, 41], "sex": [1, 0], "cp": [4, 2], "chol": [None, 200]}
        assert (await ask(rows))["outputs"] == (await ask(request(**rows)))["outputs"]
        assert "needs the inputs sex, cp;" in (await ask({"age": 78}))["error"]
        for guess in ({"age": 78}, {"instances": [[78]]}, [78], {"inputs": {"age": 78}}, {}):
            example = (await ask(guess))["error"].partition("a request looks like ")[2]
            assert "outputs" in await ask(json.loads(example))


async def test_absurd_requests_are_the_fault_of_the_client(caplog: pytest.LogCaptureFixture) -> None:
    def predict(inputs: Any) -> Any:
        return {"age": [int(inputs["age"][0])], "name": [text.strip() for text in inputs.get("name", ())]}

    model = of(predict, inputs={"age": "FP64", "name": "BYTES"}, optional={"name"})
    (age,) = request(age=[63])["inputs"]
    wrong_inputs = [
        [age | {"shape": [1] * 70}],
        [age | {"shape": [0, 10**30], "data": []}],
        [age | {"shape": [10**4000] * 2}],
        [age | {"shape": [0], "data": []}],
        [age | {"data": [float("inf")]}],
        [age, age | {"name": "name"}],
        [age, age | {"name": "name", "datatype": "BYTES", "data": ["\ud800"]}],
    ]
    requests: list[dict[str, Any]] = [{"json": {"inputs": inputs}} for inputs in wrong_inputs]
    requests += [
        {"json": {"inputs": [age]}, "headers": {"Content-Encoding": name}} for name in ("gzip", "deflate")
    ]
    async with server.serving(model) as url, aiohttp.ClientSession() as session:
        for number, options in enumerate(requests):
            async with session.post(f"{url}{model.path}/infer", **options) as answer:
                assert (answer.status, "error" in await answer.json()) == (400, True), number
    assert "Traceback" not in caplog.text


async def test_the_answer_of_a_step_has_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(steps, "MAXIMUM_ANSWER_BYTES", 1000)
    model = of(lambda _: {"age": np.zeros(1000)})
    async with server.serving(model) as url, aiohttp.ClientSession() as session:
        step = steps.Step("before", url + model.path, session)
        with pytest.raises(steps.StepFailed, match="send a smaller request"):
            await step.ask(protocol.Body(json.dumps(request(age=[63])).encode()))


async def test_a_removed_ca_is_not_trusted_any_more(tmp_path: Path) -> None:
    """Neither in a new connection, nor in an open one, nor in a resumed session. Other clients continue."""
    authorities = {"kept": certificates.Authority(), "removed": certificates.Authority()}
    own = authorities["kept"].server(identities.CoordinatorIdentity(certificates.TRUST_DOMAIN))
    (tmp_path / "tls.crt").write_bytes(own.chain_pem)
    (tmp_path / "tls.key").write_bytes(own.key_pem)
    (tmp_path / "ca.crt").write_bytes(own.bundle_pem + authorities["removed"].bundle_pem)
    contexts = {}
    for name, authority in authorities.items():
        issued = authority.client(identities.ClusterIdentity(certificates.TRUST_DOMAIN, name))
        (tmp_path / name).write_bytes(issued.key_pem + issued.chain_pem)
        contexts[name] = ssl.create_default_context(cadata=own.bundle_pem.decode())
        contexts[name].check_hostname = False
        contexts[name].load_cert_chain(tmp_path / name)
    tls = client_certificates.ServerTls(tmp_path)
    serving = server.ModelServer(of(lambda inputs: inputs))
    port = int((await serving.start("127.0.0.1", 0, tls)).rpartition(":")[2])
    sockets = contextlib.ExitStack()

    def connect(name: str, session: ssl.SSLSession | None = None) -> ssl.SSLSocket:
        plain = socket.create_connection(("127.0.0.1", port))
        return sockets.enter_context(contexts[name].wrap_socket(plain, session=session))

    def ask(connection: ssl.SSLSocket) -> int:
        connection.sendall(b"GET /v2 HTTP/1.1\r\nHost: model\r\n\r\n")
        with http.client.HTTPResponse(connection) as answer:
            answer.begin()
            answer.read()
            return answer.status

    def rotate() -> None:
        trusted, removed = connect("kept"), connect("removed")
        assert (ask(trusted), ask(removed)) == (200, 200)
        earlier_session = removed.session
        (tmp_path / "ca.crt").write_text("half written")
        with pytest.raises(client_certificates.Unusable):
            tls.renew()
        assert ask(connect("kept")) == 200
        (tmp_path / "ca.crt").write_bytes(own.bundle_pem)
        assert tls.renew()
        assert (ask(trusted), ask(connect("kept")), ask(removed)) == (200, 200, 503)
        for session in (None, earlier_session):
            with pytest.raises((ssl.SSLError, ConnectionError)):
                ask(connect("removed", session))

    try:
        with sockets:
            await asyncio.to_thread(rotate)
    finally:
        await serving.stop()


async def test_an_answer_warns_of_values_that_the_model_has_not_seen() -> None:
    def doubts(inputs: dict[str, Any]) -> list[tuple[int, str]]:
        return [(row, "an odd mass") for row, mass in enumerate(inputs["mass"]) if mass % 2 == 1]

    model = of(
        lambda inputs: {"kg": inputs["mass"] / 1000},
        inputs={"mass": "FP64"},
        usual={"mass": (4200, 800)},
        units={"mass": "g"},
        warnings=doubts,
    )
    far = "mass 3 is far from the usual values, 4200 ± 800 g"
    async with (
        server.serving(model) as url,
        server.serving(of(lambda inputs: inputs)) as after,
        aiohttp.ClientSession() as session,
    ):

        async def ask(content: Any, at: str = url) -> Any:
            async with session.post(f"{at}{model.path}/infer", json=content) as answer:
                return await answer.json()

        assert "parameters" not in await ask({"mass": [1002, 7400, None]})
        assert await ask([{"mass": 4000}, {"mass": 3}]) == [
            {"kg": 4},
            {"kg": 0.003, "warning": f"an odd mass; {far}"},
        ]
        want = {"warning": f"row 2: an odd mass; row 2: {far}"}
        assert (await ask({"mass": [4000, 3]}))["parameters"] == want
        assert (await ask({"mass": [2] * 1000}))["parameters"]["warning"].count("row") == 20
        with_step = server.ModelServer(model, chain=steps.Chain("", f"{after}{model.path}"))
        try:
            address = await with_step.start("127.0.0.1", 0)
            assert (await ask(request(mass=[4000, 3]), f"http://{address}"))["parameters"] == want
        finally:
            await with_step.stop()


def test_the_program_with_tls_refuses_a_client_without_a_certificate(tmp_path: Path) -> None:
    identity = identities.CoordinatorIdentity(certificates.TRUST_DOMAIN)
    own = certificates.Authority().server(identity, dns=["localhost"])
    for name, content in {"tls.crt": own.chain_pem, "tls.key": own.key_pem, "ca.crt": own.bundle_pem}.items():
        (tmp_path / name).write_bytes(content)
    command = [sys.executable, "-m", "federation.serving", "--tls", tmp_path, "--listen", "127.0.0.1:0"]
    command += ["--model", stored_models.of_hospitals(tmp_path / "model"), "--drain-seconds", "0"]
    command += ["--last-words", tmp_path / "termination-log"]
    context = ssl.create_default_context(cafile=tmp_path / "ca.crt")
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            served = next(line for line in process.stdout if "model served" in line)
            port = int(re.findall(r"127\.0\.0\.1:(\d+)", served)[0])
            with contextlib.closing(
                http.client.HTTPSConnection("localhost", port, context=context)
            ) as client:
                client.request("GET", "/v2/models/hospitals")
                assert client.getresponse().status == 403
        finally:
            process.terminate()


@pytest.mark.parametrize(
    "approved", ["sha256:" + "0" * 64, pytest.param("installed", marks=pytest.mark.slow)]
)
def test_a_server_refuses_another_app_than_the_owner_has_allowed(tmp_path: Path, approved: str) -> None:
    """The model's files and its card agree with each other, as they would after an app has replaced both."""
    command = [sys.executable, "-m", "federation.serving", "--listen", "127.0.0.1:0", "--drain-seconds", "0"]
    command += ["--model", stored_models.of_hospitals(tmp_path / "model")]
    command += ["--last-words", tmp_path / "termination-log"]
    refused = subprocess.run(command, env=os.environ | {"HANSE_APPROVED_APP": approved}, capture_output=True)
    assert refused.returncode == 1
    assert f'the owner has allowed "{approved}"' in (tmp_path / "termination-log").read_text()

    digest = "sha256:" + hashlib.sha256((tmp_path / "model" / "app.fab").read_bytes()).hexdigest()
    variables = os.environ | {"HANSE_APPROVED_APP": digest}
    with subprocess.Popen(
        command, env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    ) as process:
        try:
            assert any(b"model served" in line for line in process.stdout)
        finally:
            process.terminate()
