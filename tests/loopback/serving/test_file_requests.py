"""A predictor with files over HTTP: each way to send one, the limits, and what stays on the disk."""

import asyncio
import base64
import contextlib
import gzip
import io
import json
import os
import random
import shlex
import struct
import tempfile
import threading
from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
import pytest

from federation.serving import predictors, protocol, request_limits, server, steps, stopping
from tests.fakes import file_app

SCAN = bytes(range(256)) * 4_000
JSON = {"Accept": "application/json"}


@pytest.fixture(autouse=True)
def temporary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "tmp").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "tmp"))
    return tmp_path / "tmp"


def load(call: object = None, **attributes) -> server.LoadedModel:
    call = call or file_app.build_predictor()
    vars(call).update(attributes)
    return server.LoadedModel("m", "1", "00", predictors.Predictor(call, "app:load"))


@contextlib.asynccontextmanager
async def serving(model: server.LoadedModel | None = None, **limits) -> AsyncIterator[aiohttp.ClientSession]:
    async with (
        server.serving(model or load(), limits=server.Limits(**limits) if limits else None) as url,
        aiohttp.ClientSession(f"{url}/v2/models/m/") as session,
    ):
        yield session


async def until_no_upload_is_left(temporary: Path) -> None:
    """The directory goes a moment after the last byte of the answer."""
    async with asyncio.timeout(120):
        while list(temporary.glob("*/content/*")):  # noqa: ASYNC110, ASYNC240
            await asyncio.sleep(0.01)


def as_tensors(*entries: tuple[dict, bytes], **fields) -> dict:
    inputs = [entry | {"parameters": {"binary_data_size": len(data)}} for entry, data in entries]
    head = json.dumps({"inputs": inputs, **fields}).encode()
    body = head + b"".join(data for _, data in entries)
    return {"data": body, "headers": {protocol.JSON_LENGTH: str(len(head))}}


def element(content: bytes) -> tuple[dict, bytes]:
    return {"name": "scan", "datatype": "BYTES", "shape": [1]}, struct.pack("<I", len(content)) + content


async def test_the_printed_curl_command_gives_the_mask(tmp_path: Path, temporary: Path) -> None:
    (tmp_path / "scan.nii.gz").write_bytes(SCAN * 3)  # curl asks before it sends over a megabyte
    model = load()
    async with server.serving(model) as url:
        curl = await asyncio.create_subprocess_exec(
            *shlex.split(server.request_line(url, model)), cwd=tmp_path
        )
        assert await curl.wait() == 0
        await until_no_upload_is_left(temporary)
    assert (tmp_path / "mask.nii.gz").read_bytes() == SCAN[::-1] * 3
    assert not os.listdir(temporary)  # noqa: PTH208


async def test_the_query_has_the_extension_and_further_inputs() -> None:
    async with serving() as session:
        answer = await session.post("infer?extension=.NII&factor=10,5", data=b"abc", headers=JSON)
        outputs = {output["name"]: output["data"] for output in (await answer.json())["outputs"]}
        assert outputs == {"mask": [base64.b64encode(b"cba").decode()], "volume": [31.5], "kind": [".nii"]}
        answer = await session.post("infer?factor=10", data=b"abc")
        assert json.loads(answer.headers["Hanse-Warning"]) == "row 1: the factor is über 9"


async def test_a_file_is_one_element_of_bytes_beside_other_tensors() -> None:
    factor = {"name": "factor", "datatype": "FP64", "shape": [1]}, struct.pack("<d", 2)
    wanted = [{"name": "volume"}, {"name": "mask", "parameters": {"binary_data": True}}]
    async with serving() as session:
        for entries in ((factor, element(SCAN)), (element(SCAN), factor)):
            answer = await session.post("infer", **as_tensors(*entries, outputs=wanted))
            body, length = await answer.read(), int(answer.headers[protocol.JSON_LENGTH])
            assert json.loads(body[:length])["outputs"][0]["data"] == [2 * len(SCAN)]
            assert body[length:] == element(SCAN[::-1])[1]
        in_json = element(b"")[0] | {"data": [base64.b64encode(b"abc").decode()]}
        answer = await session.post("infer", json={"inputs": [in_json]})
        assert base64.b64decode((await answer.json())["outputs"][0]["data"][0]) == b"cba"


@pytest.mark.promise("No request names a server's file, and no upload stays on its disk")
async def test_each_refusal_has_its_cause_and_leaves_no_file(tmp_path: Path, temporary: Path) -> None:
    (secret := tmp_path / "secret.nii.gz").write_text("Ada")
    requests = [
        ("infer", {"data": b""}, 400, "the file is empty"),
        ("infer", {"data": b"torn"}, 500, "failed with EOFError"),
        ("infer", {"data": b"exit"}, 500, "failed with RuntimeError"),
        ("infer", {"data": bytes(secret)}, 500, "failed with InvalidAnswer"),
        ("infer?extension=../x.dcm", {"data": b"a"}, 400, "end in .nii.gz, .nii"),
        *((f"infer?factor={word}", {"data": b"a"}, 400, "not a number") for word in ("-", "null", "true")),
        ("infer?faktor=2", {"data": b"a"}, 400, "no input faktor"),
        ("infer", {"json": {"scan": str(secret)}}, 400, "no input scan"),
        ("infer", {"json": {"inputs": [element(b"")[0] | {"data": [str(secret)]}]}}, 400, "base64"),
        ("infer", as_tensors(element(b"a"), element(b"b")), 400, "given twice"),
        ("infer", as_tensors((element(b"")[0], b"\x09\0\0\0abc")), 400, "one element"),
    ]
    async with serving() as session:
        for path, request, status, cause in requests:
            answer = await session.post(path, **request)
            assert answer.status == status and cause in (await answer.json())["error"], path
            await until_no_upload_is_left(temporary)


async def test_a_damaged_request_is_refused_or_answered_but_never_a_failure_of_the_server() -> None:
    request, draws = as_tensors(element(b"abcdef")), random.Random(163)
    async with serving() as session:
        for _ in range(150):
            body = bytearray(request["data"])
            body[draws.randrange(len(body))] = draws.choice(b'0129[]{}",:-\0\xff')
            answer = await session.post(
                "infer", data=body[: draws.choice((None, -1, -7))], headers=request["headers"]
            )
            assert answer.status in (200, 400), (body, await answer.text())
            await answer.read()


async def test_a_large_request_is_refused_before_its_body_is_sent() -> None:
    async with server.serving(load(maximum_request_bytes=1000)) as url:
        reader, writer = await asyncio.open_connection(*url.removeprefix("http://").split(":"))
        writer.write(
            b"POST /v2/models/m/infer HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\n"
            b"Content-Length: 1001\r\n\r\n"
        )
        assert b" 413 " in await reader.readline()
        writer.close()


async def test_waiting_uploads_are_bounded_and_a_stalled_one_is_removed(temporary: Path) -> None:
    async def stalls() -> AsyncIterator[bytes]:
        yield b"abc"
        await asyncio.Event().wait()

    async with serving(body_bytes=10, bytes_in_progress=10) as session:
        waiting = asyncio.ensure_future(
            session.post("infer", data=stalls(), headers={"Content-Length": "10"})
        )
        while not list(temporary.glob("*/content/*")):  # noqa: ASYNC110, ASYNC240
            await asyncio.sleep(0.01)
        assert (await session.post("infer", data=b"a")).status == 503
        waiting.cancel()
        await until_no_upload_is_left(temporary)
    async with serving(stall_seconds=0.01) as session:
        assert (await session.post("infer", data=stalls())).status == 408
        await until_no_upload_is_left(temporary)


async def test_a_stopping_server_finishes_an_upload_and_its_prediction(temporary: Path) -> None:
    segmenter, may_end, has_begun = file_app.build_predictor(), threading.Event(), threading.Event()
    is_stopping = asyncio.Event()

    def slow(inputs, directory):
        has_begun.set()
        may_end.wait()
        return segmenter(inputs, directory)

    async def slowly() -> AsyncIterator[bytes]:
        yield b"ab"
        await is_stopping.wait()
        yield b"c"

    running = server.ModelServer(
        load(slow, inputs={"scan": segmenter.inputs["scan"]}, outputs=segmenter.outputs)
    )
    async with aiohttp.ClientSession(f"http://{await running.start('127.0.0.1', 0)}") as session:
        asking = asyncio.ensure_future(session.post("/v2/models/m/infer", data=slowly()))
        while not list(temporary.glob("*/content/*")):  # noqa: ASYNC110, ASYNC240
            await asyncio.sleep(0.01)
        stopping = asyncio.create_task(running.stop())
        await asyncio.sleep(0)
        is_stopping.set()
        await asyncio.to_thread(has_begun.wait)
        may_end.set()
        assert await (await asking).read() == b"cba"
        await stopping


async def curl(place: Path, url: str, *words: str) -> bytes:
    command = ("curl", "-s", "--noproxy", "*", f"{url}/v2/models/m/infer", *words)
    process = await asyncio.create_subprocess_exec(*command, cwd=place, stdout=asyncio.subprocess.PIPE)
    return (await process.communicate())[0]


@pytest.mark.promise("A predictor gets the file, and never its envelope")
async def test_a_form_and_untyped_json_are_unpacked(tmp_path: Path) -> None:
    scan = b"\r\n--\r\n\r\n" + SCAN + b"\r\n"
    (tmp_path / "Ada Müller.NII").write_bytes(scan)
    (tmp_path / "a.dcm").write_bytes(scan)
    entry = element(b"")[0] | {"data": [base64.b64encode(scan).decode()]}
    (tmp_path / "request").write_text(json.dumps({"id": "7", "inputs": [entry]}, indent=1))
    (tmp_path / "large").write_text(json.dumps({"inputs": [entry | {"data": ["A" * 2**24]}]}))
    async with server.serving(load()) as url:
        assert await curl(tmp_path, url, "-F", "file=@Ada Müller.NII") == scan[::-1]
        form = ("-F", "factor=2", "-F", "scan=@Ada Müller.NII", "-H", "Accept: application/json")
        _, volume, kind = json.loads(await curl(tmp_path, url, *form))["outputs"]
        assert (volume["data"], kind["data"]) == ([2 * len(scan)], [".nii"])
        for headers in ((), ("-H", "Content-Type:")):  # Triton's client sends none
            answer = json.loads(await curl(tmp_path, url, "-d", "@request", *headers))
            assert base64.b64decode(answer["outputs"][0]["data"][0]) == scan[::-1]
        for words, cause in (
            (("-F", "scan=@a.dcm"), "only files that end in"),
            (("-F", "factor=2"), "the form has 0 files"),
            (("-F", "a=@a.dcm", "-F", "b=@a.dcm"), "the form has 2 files"),
            (("-d", "--x", "-H", "Content-Type: multipart/form-data; boundary=x"), "not a complete form"),
            (("-d", "@large"), "send the file as binary data"),
        ):
            assert cause in json.loads(await curl(tmp_path, url, *words))["error"]


async def test_a_file_that_resembles_an_envelope_stays_the_file() -> None:
    log = b'{"model":"x","inputs":[{"name":"temp","value":3}]}\n{"model":"y"}\n'
    async with serving() as session:
        for path in ("infer", "infer?extension=.nii"):
            assert await (await session.post(path, data=log)).read() == log[::-1]


async def test_an_envelope_is_unpacked_if_its_name_follows_megabytes_of_data() -> None:
    entry = element(b"")[0] | {"data": [base64.b64encode(SCAN * 2).decode()]}
    async with serving() as session:
        body = io.BytesIO(json.dumps({"inputs": [entry]}, sort_keys=True).encode())
        answer = await session.post("infer", data=body)
        assert (await answer.json())["outputs"][1]["data"] == [2 * len(SCAN)]


@pytest.mark.parametrize("name", ["scan", "-", "study.2/scan"])
async def test_a_forms_file_without_an_extension_is_of_the_first_kind(name: str) -> None:
    form = aiohttp.FormData(quote_fields=False)
    form.add_field("scan", b"abc", filename=name)
    async with serving() as session:
        _, volume, kind = (await (await session.post("infer", data=form, headers=JSON)).json())["outputs"]
    assert (volume["data"], kind["data"]) == ([3], [".nii.gz"])


async def test_plain_json_has_no_words_for_numbers() -> None:
    async with serving(load(lambda inputs: inputs, inputs={"age": "FP64"})) as session:
        for word in ("NA", "-", "null", "true"):
            answer = await session.post("infer", json={"age": word})
            assert answer.status == 400 and "is not a number" in (await answer.json())["error"]


async def test_a_predictor_of_json_files_gets_an_untyped_body_as_it_is() -> None:
    body = b'{"inputs": [{"name": "scan"}]}'
    async with serving(load(inputs={"scan": ("FILE", [".json"])})) as session:
        assert await (await session.post("infer", data=body)).read() == body[::-1]


async def test_tritons_raw_request_gets_binary_outputs() -> None:
    raw = {protocol.JSON_LENGTH: "0"}
    async with serving() as session:
        answer = await session.post("infer", data=b"abc", headers=raw)
        body, length = await answer.read(), int(answer.headers[protocol.JSON_LENGTH])
        assert [
            entry["parameters"]["binary_data_size"] for entry in json.loads(body[:length])["outputs"]
        ] == [7, 8, 11]
        assert body[length:] == b"\3\0\0\0cba" + struct.pack("<d", 3) + b"\7\0\0\0.nii.gz"
    rows = load(lambda inputs: {"sums": inputs["x"].sum(axis=1)}, inputs={"x": ("FP32", [-1, 2])})
    async with serving(rows) as session:
        answer = await session.post("infer", data=struct.pack("<4f", 1, 2, 3, 4), headers=raw)
        assert (await answer.read())[int(answer.headers[protocol.JSON_LENGTH]) :] == struct.pack("<2f", 3, 7)
        assert (await session.post("infer", data=bytes(12), headers=raw)).status == 400


async def test_streamed_uploads_count_with_their_decompressed_bytes(temporary: Path) -> None:
    may_end = asyncio.Event()

    async def slowly() -> AsyncIterator[bytes]:
        yield bytes(104)
        await may_end.wait()

    async with serving(body_bytes=1000, bytes_in_progress=1000) as session:
        waiting = [asyncio.ensure_future(session.post("infer", data=slowly())) for _ in range(6)]

        async def send_compressed(size_bytes: int) -> int:
            body, headers = gzip.compress(bytes(size_bytes)), {"Content-Encoding": "gzip"}
            async with session.post("infer", data=body, headers=headers) as answer:
                return answer.status

        while len(list(temporary.glob("*/content/*"))) < 6:  # noqa: ASYNC110, ASYNC240
            await asyncio.sleep(0.01)
        assert await send_compressed(1000 - 6 * 104) == 200
        assert await send_compressed(1001 - 6 * 104) == 503
        may_end.set()
        assert [await (await answer).read() for answer in waiting] == [bytes(104)] * 6


@pytest.mark.promise("A server whose predictor hangs fails its probes, and stops when it is told to")
async def test_a_predictor_that_hangs_fails_the_probes(monkeypatch: pytest.MonkeyPatch) -> None:
    has_begun, may_end = threading.Event(), threading.Event()

    def hang(inputs):
        has_begun.set()
        may_end.wait()
        return inputs

    running = server.ModelServer(load(hang, inputs={"age": "FP64"}))
    async with aiohttp.ClientSession(f"http://{await running.start('127.0.0.1', 0)}/v2/") as session:

        async def probe() -> list[int]:
            return [
                (await session.get(path)).status for path in ("health/live", "health/ready", "models/m/ready")
            ]

        try:
            asking = asyncio.ensure_future(session.post("models/m/infer", json={"age": 1}))
            await asyncio.to_thread(has_begun.wait)
            assert await probe() == [200] * 3
            monkeypatch.setattr(stopping, "LONGEST_PREDICTION_SECONDS", 0)
            assert await probe() == [503] * 3
            assert (await session.post("models/m/infer", json={"age": 1})).status == 503
            await running.stop()
            assert (await asking).status == 503 and running.is_predicting
        finally:
            may_end.set()


def test_a_long_signal_is_no_table_with_too_many_rows() -> None:
    samples = 1_500_000
    request = as_tensors(({"name": "ecg", "datatype": "FP32", "shape": [samples]}, bytes(4 * samples)))
    body = protocol.Body(request["data"], int(request["headers"][protocol.JSON_LENGTH]))
    predictor = load(lambda inputs: inputs, inputs={"ecg": "FP32"}).predictor
    assert predictor.read(body).inputs["ecg"].size == samples


def test_a_server_with_steps_refuses_files() -> None:
    with pytest.raises(predictors.NoPredictor, match=r"remove spec\.steps"):
        server.ModelServer(load(), chain=steps.Chain(before="http://127.0.0.1:9"))


@pytest.mark.parametrize(
    ("inputs", "mebibytes"),
    [
        ({"age": "FP64"}, 16),
        ({"image": ("FP32", [-1, 240, 240, 155])}, 34),
        ({"image": ("INT16", [-1, 512, 512, 400])}, 200),
        ({"scan": ("FILE", [".zip"])}, 512),
    ],
)
def test_a_request_may_have_one_item_of_the_declared_shape(inputs: dict, mebibytes: int) -> None:
    limits = request_limits.choose(load(lambda inputs: inputs, inputs=inputs).predictor)
    assert limits.body_bytes // 2**20 == mebibytes and limits.bytes_in_progress >= 2 * limits.body_bytes


@pytest.mark.parametrize(
    ("attributes", "step"),
    [
        ({"inputs": {"scan": "FILE"}}, "needs its extensions"),
        ({"inputs": {"scan": ("FILE", ".nii")}}, "needs its extensions"),
        ({"inputs": {"scan": ("FILE", ["/../x"])}}, "needs its extensions"),
        ({"inputs": {"t1": ("FILE", [".nii"]), "t2": ("FILE", [".nii"])}}, "one archive"),
        ({"outputs": {"mask": ("FILE", [".nii"])}}, "the parameter `directory`"),
        ({"maximum_request_bytes": "1Gi"}, "a positive integer"),
    ],
)
def test_a_wrong_declaration_gets_its_step(attributes: dict, step: str) -> None:
    with pytest.raises(predictors.NoPredictor, match=step):
        load(lambda inputs: inputs, **attributes)
