"""The form of `hanse serve` in a real browser."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import random
import re
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

import numpy as np
import pytest
from playwright.async_api import Page, expect

from federation.serving import predictors, server
from tests.fakes import browser, file_app, owner_page

pytestmark = [pytest.mark.slow, pytest.mark.machine]

JARGON = re.compile("URL|JSON|maximum_request_bytes|pickle|Error|INT64|[{}]")


@contextlib.asynccontextmanager
async def form(predict: Callable, failures: list | None = None, **attributes) -> AsyncIterator[Page]:
    vars(predict).update(attributes)
    model = server.LoadedModel("organs", "1", "00", predictors.Predictor(predict, "app:load"))
    served = server.ModelServer(
        model, has_form=True, on_failure=None if failures is None else failures.append
    )
    if not (program := browser.program()):
        pytest.skip("there is no Chromium; install Debian's package chromium")
    address = f"http://{await served.start('127.0.0.1', 0)}"
    try:
        async with browser.opened(program) as chromium, owner_page.opened(chromium, address) as page:
            yield page
    finally:
        await served.stop(0)


@pytest.fixture
def may_end() -> Iterator[threading.Event]:
    """What a slow predictor waits for. A thread that still waited would keep a failed test from exiting."""
    event = threading.Event()
    yield event
    event.set()


async def choose(page: Page, name: str, content: bytes) -> None:
    await page.get_by_label("scan").set_input_files({"name": name, "mimeType": "", "buffer": content})


async def submit(page: Page) -> None:
    await page.get_by_role("button", name="Ask the model").click()


async def download(page: Page, name: str) -> Path:
    async with page.expect_download() as started:
        await page.get_by_role("link", name=f"Download {name}", exact=True).click()
    assert (await started.value).suggested_filename == name
    return await (await started.value).path()


@pytest.mark.promise("A form shows an answer only next to the input that it is for")
async def test_a_slow_answer_is_not_offered_under_the_next_file(may_end: threading.Event) -> None:
    segmenter, has_begun = file_app.build_predictor(), threading.Event()

    def slow(inputs, directory):
        has_begun.set()
        may_end.wait()
        return segmenter(inputs, directory)

    async with form(slow, inputs={"scan": segmenter.inputs["scan"]}, outputs=segmenter.outputs) as page:
        await choose(page, "Ada.nii", b"ada 1")
        await submit(page)
        await asyncio.to_thread(has_begun.wait)
        await expect(page.get_by_role("status")).to_have_text("The model is working on Ada.nii…")
        async with page.expect_event("requestfailed"):
            await choose(page, "Bob.NII.gz", b"bob 2")
        may_end.set()
        await expect(page.get_by_role("status")).to_be_empty()
        await expect(page.locator("details")).to_be_hidden()
        await submit(page)
        assert (await download(page, "Bob.nii.gz")).read_bytes() == b"2 bob"


async def test_a_table_form_asks_once_and_drops_the_answer_for_edited_values(
    may_end: threading.Event,
) -> None:
    def predict(inputs):
        may_end.wait()
        return {"months": inputs["age"] * 12}

    async with form(predict, inputs={"age": "FP64", "visits": "INT64"}, optional={"visits"}) as page:
        requests = []
        page.on("request", lambda request: requests.append(request.post_data))
        await page.get_by_label("age").fill("2")
        await page.get_by_role("button").dblclick()
        await page.get_by_label("age").press("Enter")
        async with page.expect_event("requestfailed"):
            await page.get_by_label("age").fill("3")
        may_end.set()
        await expect(page.get_by_role("status")).to_be_empty()
        await page.get_by_role("button").dblclick(delay=200)
        await expect(page.locator("dd")).to_have_text("36")
        assert len(requests) == 2

        for age, visits, shown in (
            ("NA", "", "monthsnot a number"),
            (" True", "", "months12"),
            ("old", "", "age: 'old' is not a number such as 1234.5"),
            ("3", "n/a", "visits is missing, but the model needs it; enter a value"),
            ("3", "1.5", re.compile("^visits needs a whole number")),
        ):
            await page.get_by_label("age").fill(age)
            await page.get_by_label("visits").fill(visits)
            await submit(page)
            await expect(page.get_by_role("status")).to_have_text(shown)


async def test_na_next_to_a_file_is_a_missing_value() -> None:
    inputs = {"scan": ("FILE", [".npy"]), "age": "FP64"}
    async with form(lambda inputs: {"months": inputs["age"] * 12}, inputs=inputs) as page:
        scan = {"name": "a.npy", "mimeType": "application/octet-stream", "buffer": b"x"}
        await page.get_by_label("scan").set_input_files(scan)
        await page.get_by_label("age").fill("NA")
        await submit(page)
        await expect(page.get_by_role("status")).to_have_text("monthsnot a number")


async def test_errors_say_what_is_wrong_with_which_file_in_plain_words() -> None:
    def predict(inputs):
        content = inputs["scan"].read_bytes()
        if content == b"flat":
            raise ValueError("the scan has only one slice; export all of them")
        if content == b"torn":
            raise EOFError("Ada's scan ends early")
        return {"size": np.load(inputs["scan"]).size}

    failures: list[Exception] = []
    inputs = {"scan": ("FILE", [".npy"]), "age": "FP64"}
    async with form(predict, failures, inputs=inputs, maximum_request_bytes=100) as page:
        for name, content, age, shown in (
            ("a.dcm", b"x", "1", "cannot read a.dcm. Choose a file that ends in .npy."),
            ("b.npy", b"x" * 101, "1", "b.npy has 101 bytes, but the model takes at most 100 bytes."),
            ("c.npy", b"", "1", "c.npy: the file is empty"),
            ("d.npy", b"flat", "1", "d.npy: the scan has only one slice; export all of them"),
            ("e.npy", b"torn", "1", "could not process e.npy. Check that the file is complete"),
            ("f.npy", b"not an array", "1", "could not process f.npy. Check that the file is complete"),
            ("g.npy", b"x", "old", "age: 'old' is not a number"),
        ):
            await choose(page, name, content)
            await page.get_by_label("age").fill(age)
            await submit(page)
            await expect(page.get_by_role("status")).to_contain_text(shown)
            assert not JARGON.search(await page.get_by_role("status").inner_text())
    assert len(failures) == 2 and "pickle" in str(failures[1])


@pytest.mark.parametrize("megabytes", [3, pytest.param(200, marks=pytest.mark.full)])
async def test_results_arrive_intact_under_their_cases_name(megabytes: int) -> None:
    mask = random.Random(181).randbytes(1_000_003) * megabytes

    def predict(inputs, directory):
        (directory / "a.npy").write_bytes(mask)
        (directory / "b.csv").write_text("liver,3\n")
        return {"mask": directory / "a.npy", "organs": 1, "volumes": directory / "b.csv"}

    file = ("FILE", [".npy", ".csv"])
    outputs = {"mask": file, "organs": "INT64", "volumes": file}
    async with form(predict, inputs={"scan": ("FILE", [".json"])}, outputs=outputs) as page:
        await choose(page, "Müller 7.json", b'{"inputs": [{}]}')
        await submit(page)
        await expect(page.locator("dd").nth(1)).to_have_text("1")
        assert (await download(page, "Müller 7-volumes.csv")).read_text() == "liver,3\n"
        received = (await download(page, "Müller 7-mask.npy")).read_bytes()
        assert hashlib.sha256(received).digest() == hashlib.sha256(mask).digest()
