"""The page of `hanse ui` in a real browser, with result directories that grow as in a running simulation."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import itertools
import json
import re
import urllib.parse
from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
import pytest
from playwright import async_api
from playwright.async_api import expect

from coordinator.models.runs import Notes
from federation.api import sentences, service
from federation.kube import client
from federation.models import round_history
from federation.serving import predictors, request_metrics
from federation.serving import server as model_server
from hanse.common.session.session import Session
from hanse.projects.reports import model_matrix, report_page
from hanse.results import live_status, outcomes, run_notes
from hanse.results import records as run_records
from hanse.ui import hub, run_directories, server
from tests.fakes import api_server, awkward_runs, browser, file_app, histories
from tests.loopback.pages.browsing import assert_fits, serving

pytestmark = [pytest.mark.slow]

PATIENCE_MILLISECONDS = 300_000
"""A busy machine must not fail a test."""

NASTY = "<img src=x onerror=\"document.title='caught'\">"


@pytest.fixture
async def tab() -> AsyncIterator[async_api.Page]:
    """A tab of a real Chromium, in which any error of the page fails the test."""
    if not (program := browser.program()):
        pytest.skip("there is no Chromium; install Debian's package chromium")
    expect.set_options(timeout=PATIENCE_MILLISECONDS)
    errors: list[str] = []
    async with browser.opened(program) as chromium:
        page = await chromium.new_page(viewport={"width": 1280, "height": 900})
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on("console", lambda message: errors.append(message.text) if message.type == "error" else None)
        yield page
    assert errors == []


@pytest.mark.promise("The cookie, which every port of the machine gets, does not open the page")
async def test_other_hosts_and_browsers_get_no_data(tmp_path: Path) -> None:
    """The address works in one browser. A request for another host is refused even with the cookie."""
    histories.end(tmp_path / "run", 3)
    async with serving(tmp_path) as page, aiohttp.ClientSession(
        cookie_jar=aiohttp.CookieJar(unsafe=True)
    ) as mine, aiohttp.ClientSession() as stranger:  # fmt: skip
        address = page.address()
        data = f"{address.partition('?')[0]}api/trainings"
        async with mine.get(address) as answer:
            assert "script-src 'self';" in answer.headers["Content-Security-Policy"]
            assert list(answer.url.query) == ["pass"]
            page_pass = answer.url.query["pass"]
        for place in (data, address, address.partition("?")[0]):  # as a program that was sent the cookie
            async with mine.get(place) as answer:
                assert answer.status == (401 if place == data else 200)
                assert page_pass not in f"{answer.url} {answer.headers} {await answer.text()}"
        data += f"?pass={page_pass}"
        async with mine.get(data) as answer:
            assert [training["phase"] for training in (await answer.json())["trainings"]] == ["Completed"]
        async with stranger.get(address):
            pass
        async with stranger.get(data) as answer:
            assert (answer.status, "hanse ui" in (await answer.json())["error"]) == (401, True)
        for headers in ({"Host": "rebound.example"}, {"Origin": "http://rebound.example"}):
            async with mine.get(data, headers=headers) as answer:
                assert answer.status == 403
        async with mine.get(f"{address.partition('?')[0]}static/../server.py") as answer:
            assert answer.status == 404


async def test_new_rounds_keep_the_zoom(tmp_path: Path, tab: async_api.Page) -> None:
    """Rounds appear by themselves, and the rounds in view stay those that were chosen with the keyboard."""
    run = tmp_path / "run"
    records = list(histories.rounds(60, late="zurich"))
    with contextlib.ExitStack() as simulation:
        simulation.enter_context(outcomes.claim(run))
        histories.status(run, round={"current": 40, "total": 60, "awaited": ["zurich"]})
        histories.append(run, records[:40])
        async with serving(tmp_path, tab) as page:
            await tab.goto(page.address(run_directories.key_of(run)))
            curve = tab.locator(".curves")
            await expect(curve).to_have_attribute("aria-label", re.compile("40 rounds"))
            await expect(tab.get_by_text("Waiting for")).to_be_visible()
            await curve.focus()
            for key in ("Home", "+", "ArrowRight"):
                await tab.keyboard.press(key)
            await tab.get_by_text("The numbers as a table").click()
            rows = tab.locator("#numbers tbody tr")
            await expect(rows).to_have_count(20)

            histories.append(run, records[40:])
            histories.end(run, 60)
            simulation.close()

            await expect(curve).to_have_attribute("aria-label", re.compile("60 rounds"))
            await expect(tab.locator("h1")).to_contain_text("completed")
            await expect(rows).to_have_count(20)
            await tab.get_by_role("button", name="All rounds").first.click()
            await expect(rows).to_have_count(60)
            await expect(tab.locator("#problems")).to_contain_text("zurich was late in 12 rounds")
            async with tab.expect_download() as downloading:
                await tab.get_by_role("button", name="Download the model").click()
            download = await downloading.value
            assert download.suggested_filename == "hospitals-60.safetensors"
            assert await asyncio.to_thread(Path(await download.path()).read_bytes) == b"the model"


@pytest.mark.full
async def test_a_transfer_is_shown_beside_its_cluster(tmp_path: Path, tab: async_api.Page) -> None:
    transfer = {
        "direction": "Upload",
        "doneBytes": 88_000_000,
        "totalBytes": 688_000_000,
        "bytesPerSecond": 2_500_000,
        "secondsLeft": 240,
    }
    run = tmp_path / "run"
    with outcomes.claim(run):
        histories.status(run, members=[{"name": "zurich", "state": "Training", "transfer": transfer}])
        async with serving(tmp_path, tab) as page:
            await tab.goto(page.address(run_directories.key_of(run)))
            await expect(
                tab.get_by_text("Uploads 88.0 MB of 688.0 MB at 2.5 MB/s, 4 min left")
            ).to_be_visible()


async def test_a_resumed_run_shows_the_totals_of_all_its_parts(tmp_path: Path, tab: async_api.Page) -> None:
    """Without a report, as on a hub, the status has the totals."""
    for name in ("resumed", "without-report"):
        histories.end_after_resume(tmp_path / name)
    (tmp_path / "without-report" / outcomes.REPORT_FILE).unlink()
    async with serving(tmp_path, tab) as page:
        for name, seconds, kilobytes in (("resumed", 46, 121), ("without-report", 25, 61)):
            await tab.goto(page.address(run_directories.key_of(tmp_path / name)))
            await expect(tab.locator(".heading")).to_contain_text(f"took {seconds} s")
            await expect(tab.locator(".heading")).to_contain_text(f"{kilobytes}.0 kB moved")


@pytest.mark.full
async def test_text_of_clusters_stays_text(tmp_path: Path, tab: async_api.Page) -> None:
    """What an app or a cluster says is shown as it is, and runs nothing."""
    members = [{"name": "zurich", "state": "Failed", "reason": "ClientAppFailed", "message": NASTY}]
    histories.status(tmp_path / "run", members=members)
    logs = tmp_path / "run" / "logs"
    logs.mkdir()
    (logs / "zurich.client.log").write_text(f"{NASTY}\n")
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address(run_directories.key_of(tmp_path / "run")))
        await expect(tab.locator("#failures")).to_contain_text(NASTY)
        await tab.get_by_role("button", name="Last log lines").click()
        await expect(tab.locator("pre")).to_have_text(NASTY)
        assert await tab.locator("main img").count() == 0
        assert await tab.title() != "caught"


@pytest.mark.full
async def test_a_comparison_shows_what_differs(tmp_path: Path, tab: async_api.Page) -> None:
    """Two ticked trainings give both curves, and only the settings that are not the same."""
    for name, rate in (("first", 0.1), ("second", 0.3)):
        run = tmp_path / name
        histories.status(run, phase="Completed", learning_rate=rate)
        histories.append(run, list(histories.rounds(5)))
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address())
        for box in await tab.get_by_role("checkbox").all():
            await box.check()
        await tab.get_by_role("link", name="Compare 2 trainings").click()
        table = tab.locator(".differences")
        await expect(table).to_contain_text("app.runConfig.learning-rate")
        assert "dataset" not in await table.inner_text()
        await expect(tab.locator(".readout")).to_contain_text("first")
        await expect(tab.locator(".readout")).to_contain_text("second")


async def test_a_failure_is_shown_once_and_no_failure_leaves_no_trace(
    tmp_path: Path, tab: async_api.Page
) -> None:
    failed_run = awkward_runs.write(tmp_path)["Failed"]
    histories.end(tmp_path / "healthy", 3)
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address(run_directories.key_of(failed_run)))
        await expect(tab.locator(".failure")).to_contain_text("The ClientApp failed at bonn, kiel, univ")
        text = await tab.inner_text("main")
        for expected in (awkward_runs.ERROR, awkward_runs.CODE, "ward/task.py:9", "run the simulation again"):
            assert text.count(expected) == 1
        assert "kubectl" not in text
        assert "took part until the end" not in text
        await assert_fits(tab)

        await tab.get_by_role("link", name="Trainings").click()
        await tab.get_by_role("link", name="cardiology/hospitals").click()
        clusters_tile = tab.locator(".tile", has_text="none was late")
        await expect(clusters_tile).to_be_visible()
        assert (await clusters_tile.inner_text()).endswith("none was late")


@pytest.mark.full
async def test_an_error_that_has_passed_is_one_click_away(tmp_path: Path, tab: async_api.Page) -> None:
    run, records = tmp_path / "run", list(histories.rounds(3))
    reply = round_history.Reply(outcome="ClientAppFailed", message="task.py:9: KeyError: 'age'")
    records[1] = round_history.Round(2, phases={"Train": round_history.Phase(clusters={"zurich": reply})})
    histories.end(run, 3)
    histories.append(run, records)
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address(run_directories.key_of(run)))
        await tab.get_by_role("button", name="Show why").click()
        await expect(tab.get_by_text(reply.message)).to_be_visible()


@pytest.mark.full
async def test_long_names_stay_in_their_cards(tmp_path: Path, tab: async_api.Page) -> None:
    runs = awkward_runs.write(tmp_path)
    keys = [urllib.parse.quote(run_directories.key_of(run), safe="") for run in runs.values()]
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address())
        for route in ("", "clusters", f"compare/{','.join(keys)}", *(f"training/{key}" for key in keys[1:])):
            await tab.evaluate("(route) => history.replaceState(null, '', `#/${route}`)", route)
            await assert_fits(tab)


async def test_progress_is_shown_on_the_same_clusters(tmp_path: Path, tab: async_api.Page) -> None:
    for name, count, kept_round in (("long", 4, 3), ("short", 2, 2)):
        histories.end(tmp_path / name, count, kept_round)
        histories.append(tmp_path / name, histories.without_the_weakest()[:count])
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address(run_directories.key_of(tmp_path / "long")))
        await expect(tab.locator(".tiles")).to_contain_text("0.770in round 3, whose model was kept")
        await expect(tab.locator(".tiles")).to_contain_text("+0.020 since round 1 on the same 2 clusters")
        await expect(tab.locator("#changes")).to_contain_text("From round 3 without zurich.")
        await tab.get_by_text("Lists of round 4: recall").click()
        await expect(tab.locator("#lists td")).to_have_text(["0.125", "0.875"])

        await tab.goto(page.address())
        for index in range(2):
            await tab.get_by_role("checkbox").nth(index).check()
        await tab.get_by_role("link", name="Compare 2 trainings").click()
        for title, cells in {
            "kept model": ["round 3", "round 2"],
            "same 2 clusters": ["0.770", "0.760"],
        }.items():
            await expect(tab.locator(".differences tr", has_text=title).locator("td")).to_have_text(cells)


async def test_edges_of_different_partitions_are_not_the_same(tmp_path: Path, tab: async_api.Page) -> None:
    for name, count in (("long", 3), ("short", 2)):
        histories.end(tmp_path / name, count, count)
        histories.append(tmp_path / name, histories.without_the_weakest()[:count])
        report = tmp_path / name / "report.json"
        report.write_text(json.dumps(json.loads(report.read_text()) | {"partition": {"seed": count}}))
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address())
        for index in range(2):
            await tab.get_by_role("checkbox").nth(index).check()
        await tab.get_by_role("link", name="Compare 2 trainings").click()
        await expect(tab.get_by_text("These runs have different partitions")).to_be_visible()
        await expect(tab.get_by_text("same 2 clusters")).to_have_count(0)


async def _put_service(api: client.Client, **spec: object) -> None:
    """Store a ModelService that is ready."""
    ready = {"type": "Ready", "status": "True", "reason": "Serving", "message": "Two pods answer."}
    metadata = {"name": "heart-risk", "namespace": "cardiology"}
    model = {"training": "hospitals", "version": "20-2"}
    edge = {"name": "zurich", "state": "KeptOlderVersion", "version": "20", "message": "20-2 is worse here."}
    await api.apply(
        {
            "apiVersion": "hanse.dev/v1alpha1", "kind": "ModelService", "metadata": metadata,
            "spec": {"model": {"training": "hospitals"}, "replicas": {"minimum": 2, "maximum": 9}, **spec},
            "status": {"conditions": [ready], "model": model, "replicas": 2, "clusters": [edge],
                       "hubVersion": "20-2"},
        }
    )  # fmt: skip


@pytest.mark.promise("A page shows the models in service with their requests, errors and response times")
async def test_models_in_service(tmp_path: Path, tab: async_api.Page) -> None:
    """The page adds up the metrics of all pods, and reports if it cannot read them."""
    async with api_server.ApiServer(tmp_path) as cluster, await client.Client.connect(
        cluster.kubeconfig
    ) as api:  # fmt: skip
        for pod, codes in {"a": [200] * 7, "b": [200, 200, 503]}.items():
            counted = request_metrics.RequestMetrics("heart-risk", "20-2", "5b")
            for code in codes:
                counted.answered(code, 0.002)
            cluster.metrics[f"{pod}:{service.POD_PORT}"] = counted.text().decode()
            labels = {service.POD_LABEL: "heart-risk"}
            metadata = {"name": pod, "namespace": "cardiology", "labels": labels}
            status = {"conditions": [{"type": "Ready", "status": "True"}]}
            await api.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": status})
        await _put_service(api)
        page = server.Server([hub.Hub(Session(context="test").with_api(api), "cardiology")])
        await page.start()
        try:
            await tab.goto(page.address())
            await tab.get_by_role("link", name="Models in service").click()
            row = tab.locator("tbody tr")
            for text in (
                "cardiology/heart-risk",
                "serving",
                "version 20-2",
                "1 with status 503",
                "1.8 ms",
                "kept older version, version 20. 20-2 is",
            ):
                await expect(row).to_contain_text(text)
            await expect(row.locator("td").nth(4)).to_have_text("10")
            await assert_fits(tab)
            await _put_service(api, tls={"secretName": "heart-risk"})
            await expect(row).to_contain_text("only to clients with a certificate")
            await tab.close()
        finally:
            await page.stop()


async def test_only_the_page_changes_notes_and_only_saved_files_are_served(tmp_path: Path) -> None:
    run = tmp_path / "run"
    histories.end(run, 3)
    run_notes.change(run, lambda _: Notes(note="stays"))
    (run / "files").mkdir()
    (run / "files/page.html").write_text(NASTY)
    (run / "files/link.txt").symlink_to(run / "card.json")
    key = {"key": run_directories.key_of(run)}
    async with (
        serving(tmp_path) as page,
        aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as session,
    ):
        origin = page.address().partition("/?")[0]
        own = {"Origin": origin, "Content-Type": "application/json"}

        async def post(body: str, headers: dict[str, str]) -> int:
            async with session.post(f"{origin}/api/notes", params=key, data=body, headers=headers) as answer:
                return answer.status

        assert await post('{"name": "a"}', own) == 401
        async with session.get(page.address()) as opened:
            assert await post('{"name": "a"}', own) == 401
            key |= opened.url.query
        assert await post('{"name": "b"}', own) == 200
        for change in ({"Origin": "http://other.example"}, {"Origin": ""}, {"Content-Type": "text/plain"}):
            assert await post('{"name": "c"}', own | change) == 403
        for body in ("{", "[]", '{"name": 1}', '{"tags": "a"}', '{"size": 1}'):
            assert await post(body, own) == 400
        assert run_notes.read(run) == Notes("b", "stays")

        for name, status in (("../card.json", 404), ("link.txt", 404), ("page.html", 200)):
            async with session.get(f"{origin}/api/app-file", params={**key, "name": name}) as answer:
                assert answer.status == status
        assert answer.content_type == "application/octet-stream"
        assert answer.headers["Content-Security-Policy"].startswith("sandbox;")


async def test_runs_are_sorted_filtered_named_and_compared(tmp_path: Path, tab: async_api.Page) -> None:
    for name, rate, accuracy in (("a", 0.01, "0.7"), ("b", 1e-5, "0.9"), ("c", 0.5, "0.8")):
        metrics = [{"round": 1, "phase": "Evaluate", "values": {"accuracy": accuracy}}]
        histories.status(tmp_path / name, phase="Completed", learning_rate=rate, metrics=metrics)
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address())
        rates = tab.locator('td[data-label="learning-rate"]')
        await tab.get_by_role("button", name="learning-rate").click()
        await expect(rates).to_have_text(["1e-05", "0.01", "0.5"])
        await tab.get_by_role("button", name="accuracy").click()
        await expect(rates).to_have_text(["1e-05", "0.5", "0.01"])
        await tab.get_by_role("button", name="Edit").first.click()
        await tab.get_by_role("textbox", name="Tags").fill("for the paper")
        await tab.get_by_role("textbox", name="Name").fill(NASTY)
        await tab.keyboard.press("Enter")
        await expect(tab.get_by_role("dialog")).to_have_count(0)
        await tab.get_by_role("searchbox").fill('tag="for the paper"')
        await expect(tab.locator("tbody a")).to_have_text([NASTY])
        await tab.get_by_role("searchbox").fill("accuracy > 0.75 learning-rate<1")
        await tab.get_by_role("link", name="Show all 2 side by side").click()
        await expect(tab.locator("#all-metrics tbody td")).to_have_text(["0.900", "0.800"])


async def test_a_comparison_waits_for_a_slow_answer(tmp_path: Path, tab: async_api.Page) -> None:
    """A timer draws the page again, to keep the ages current. It may fire between two answers."""
    for name in ("a", "b"):
        histories.end(tmp_path / name, 3)
    held: asyncio.Queue[async_api.Route] = asyncio.Queue()
    await tab.route("**/api/results?*", held.put, times=1)
    await tab.clock.install()
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address())
        await tab.get_by_role("link", name="Show all 2 side by side").click()
        request = await held.get()
        await tab.clock.run_for("01:00")
        await request.continue_()
        await expect(tab.get_by_role("heading", name="Comparison of 2 trainings")).to_be_visible()


@pytest.mark.full
async def test_a_sweep_with_a_diverged_run(tmp_path: Path, tab: async_api.Page) -> None:
    """Six settings with long values would make the list wider than the window."""
    sweep = {"slow": (0.9, 0.85, 0.8), "wild": (2.0, 3e17, 4e35), "good": (0.9, 0.5, 0.3)}
    for name, losses in sweep.items():
        settings = {
            f"the_{word}_of_the_local_optimiser": name * 3
            for word in ("rate", "decay", "kind", "size", "seed", "step")
        }
        histories.swept(tmp_path / name, losses, **settings)
    await tab.set_viewport_size({"width": 1440, "height": 900})
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address())
        await expect(tab.locator("tr.sweep")).to_contain_text("3 runs · best loss 0.300 · 1 diverged")
        await expect(tab.locator("tr.swept th a")).to_have_text(["good", "slow", "wild"])
        await expect(tab.locator("tr.swept").first.locator(".best")).to_be_visible()
        await expect(tab.locator(".state")).to_have_text(["completed", "completed", "diverged"])
        assert await tab.locator(".scroll").evaluate("frame => frame.scrollWidth <= frame.clientWidth")

        await tab.locator("tr.sweep a").click()
        await tab.get_by_role("link", name="Show the runs side by side").click()
        await expect(tab.locator(".curves")).to_have_attribute("data-axis", re.compile("^0.300 .* 0.900$"))
        await expect(tab.locator(".axis")).to_contain_text("Beyond it: wild.")
        await tab.get_by_text("Logarithmic axis").click()
        await expect(tab.locator(".curves")).to_have_attribute("data-axis", re.compile(r"^1.000 .*e\+3\d$"))

        numbers = [0, 0.8125, 0.1875, 0.00142, 1e-5, -12.345, 123.25, 1234.5, 999999.0, 4e35, -0.0]
        script = "async (numbers) => { const words = await import('/static/words.js'); "
        shown = await tab.evaluate(script + "return numbers.map((number) => words.value(number)); }", numbers)
        assert shown == list(map(sentences.number, numbers))


def write_sweep_with_seeds(parent: Path) -> None:
    """FedAvg has the luckiest seed. FedProx loses an edge with one seed, and all evaluations with another."""
    for method, losses in {"fedavg": (0.2, 0.8), "scaffold": (0.3, 0.4), "fedprox": (0.1, 0.1)}.items():
        for seed, loss in enumerate(losses):
            histories.swept(parent / f"{method}-{seed}", (0.9, loss), method=method, seed=seed)
    crash = {"name": "zurich", "state": "Failed", "reason": "ClientAppFailed", "message": "MemoryError"}
    unevaluated = {"type": "Evaluated", "status": "False", "message": "No cluster has evaluated the model."}
    for name, conditions in (("fedprox-0", []), ("fedprox-1", [unevaluated])):
        file = parent / name / live_status.FILE
        state = json.loads(file.read_text())
        state["training"]["status"] |= {"clusters": [crash], "conditions": conditions}
        file.write_text(json.dumps(state))


async def test_a_sweep_is_ranked_by_the_mean_of_comparable_seeds(tmp_path: Path, tab: async_api.Page) -> None:
    write_sweep_with_seeds(tmp_path)
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address())
        runs = tab.locator("tr.swept")
        await expect(runs).to_have_count(6)
        assert await tab.locator("tr:has(.best)").all_text_contents() == [
            "method=scaffoldloss 0.350 ± 0.071 · 2 seedsbest"
        ]
        assert "zurich failed in the measured round (MemoryError)" in await runs.nth(4).inner_text()
        assert await tab.locator(".state:not(.good)").all_text_contents() == ["not evaluated"]
        assert max(await runs.evaluate_all("rows => rows.map((row) => row.offsetHeight)")) < 50
        await runs.first.get_by_role("link").click()
        assert await tab.locator(".curves").evaluate("chart => chart.clientWidth") > 1000


async def test_a_filter_hides_the_results_of_its_runs_explains_itself_and_survives_a_reload(
    tmp_path: Path, tab: async_api.Page
) -> None:
    for rate, loss in ((1, 0.2), (2, 0.5), (3, 0.7)):
        histories.swept(tmp_path / f"rate={rate}", (0.9, loss), rate=rate)
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address())
        await expect(tab.locator("tr.sweep")).to_contain_text("3 runs · best loss 0.200")
        for text, shown in (
            ("loss<0.3 or rate=3", 'cannot have "or"'),
            ("loss below 0.3", 'No training has "loss" in its name'),
        ):
            await tab.get_by_role("searchbox").fill(text)
            await expect(tab.locator("main").get_by_role("status")).to_contain_text(shown)
        await tab.get_by_role("searchbox").fill("loss>0.3 and rate!=1")
        for _ in range(2):
            await expect(tab.locator("tr.sweep")).to_contain_text("2 of 3 runs · best loss of these 0.500")
            await tab.reload()
        await expect(tab.get_by_role("searchbox")).to_have_value("loss>0.3 and rate!=1")


async def test_runs_without_names_can_be_told_apart(tmp_path: Path, tab: async_api.Page) -> None:
    for number in (1, 2):
        run = tmp_path / f"hospitals-20261222-10000{number}-123456"
        settings = dict.fromkeys(
            ("learning-rate", "weight-decay", "momentum", "local-epochs", "size"), number
        )
        histories.swept(run, (0.9, 0.5), **settings)
        run_notes.change(run, lambda _: Notes(tags=("for the paper",)))
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address())
        places = tab.locator("tbody th .why")
        await expect(places).to_have_text(["…100001-123456", "…100002-123456"])
        assert await places.evaluate_all("all => all.every((text) => text.scrollWidth <= text.clientWidth)")


async def test_a_resumed_run_shows_its_newest_round(tmp_path: Path, tab: async_api.Page) -> None:
    """The files change as in `hanse simulate --resume`, which leaves the earlier model until its end."""
    run, records = tmp_path / "run", list(histories.rounds(9))
    histories.end(run, 4)
    histories.status(run, phase="Failed")
    histories.append(run, records[:4])
    (run / "card.json").write_text(json.dumps({"round": 4, "sha256": histories.SHA256}))
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address(run_directories.key_of(run)))
        await expect(tab.locator(".tiles")).to_contain_text("in round 4, whose model was kept")
        with outcomes.claim(run, resumes=True):
            (run / outcomes.REPORT_FILE).unlink()
            await expect(tab.locator(".tiles")).to_contain_text("They are rejoining.")
            state = json.loads((run / live_status.FILE).read_text())
            del state["training"]["status"]
            state["training"]["spec"]["dataset"] = "restarted"
            (run / live_status.FILE).write_text(json.dumps(state))
            await expect(tab.locator(".facts")).to_contain_text("restarted")
            await expect(tab.locator(".heading")).to_contain_text("preparingThe simulation is resuming")
            await expect(tab.locator(".tiles")).to_contain_text("They are rejoining.")
            histories.status(run, round={"current": 10, "total": 20})
            histories.append(run, records[4:])
            await expect(tab.locator(".tiles")).to_contain_text(re.compile(r"in round 9\+.*4 of 4take part"))


async def test_no_figure_of_a_printed_report_breaks(tmp_path: Path, tab: async_api.Page) -> None:
    """A4 with margins of 2 cm is 643 pixels wide."""
    names = [f"universitaetsklinikum-{town}" for town in ("bern", "chur", "sion", "zug", "thun")]
    replies = {
        name: round_history.Reply("Reported", examples=500, metrics={"accuracy": 0.678}) for name in names
    }
    better = {name: dataclasses.replace(reply, metrics={"accuracy": 0.8}) for name, reply in replies.items()}
    histories.end(tmp_path, 1)
    evaluated = {"Evaluate": round_history.measurements_document(round_history.Phase(clusters=replies))}
    (tmp_path / "card.json").write_text(
        json.dumps({"round": 1, "sha256": histories.SHA256, "kept_metrics": evaluated})
    )
    rivals = model_matrix.Rivals({name: model_matrix.EvaluatedModel(better) for name in names})
    await tab.set_viewport_size({"width": 643, "height": 970})
    await tab.emulate_media(media="print")
    await tab.set_content(report_page.html(model_matrix.Matrix(run_records.read(tmp_path), rivals)))
    line_counts = await tab.locator("td").evaluate_all(
        """cells => cells.filter((cell) => /^[0-9.,]+$/.test(cell.firstChild?.data)).map((cell) => {
            const range = document.createRange();
            range.selectNode(cell.firstChild);
            return range.getClientRects().length;
        })"""
    )
    assert set(line_counts) == {1}
    assert await tab.evaluate("document.documentElement.scrollWidth") <= 643


async def test_a_sweep_of_18_runs_has_its_table_and_a_band_for_each_method(
    tmp_path: Path, tab: async_api.Page
) -> None:
    losses = {"fedavg": 0.5, "fedprox": 0.45, "scaffold": 0.2}
    for method, alpha, seed in itertools.product(losses, (0.1, 1), (-1, 0, 1)):
        run = tmp_path / f"method={method} partition.alpha={alpha} seed={seed}"
        histories.swept(run, (0.9, 0.7 + seed / 20, losses[method] + seed / 10), method=method, seed=seed)
        report = json.loads((run / "report.json").read_text())
        (run / "report.json").write_text(json.dumps(report | {"partition": {"alpha": alpha}}))
    histories.swept(tmp_path / "killed", (0.9,), method="fedavg", seed=2)
    (tmp_path / "killed/report.json").unlink()
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address())
        await tab.get_by_role("link", name="Table and curves").click()
        await expect(tab.locator(".numbers th")).to_have_text(
            ["method", *[re.compile("partition.alpha=")] * 2]
        )
        await expect(tab.locator(".numbers tbody tr").first).to_contain_text("scaffold0.2000 ± 0.1000 (3)")
        await expect(tab.locator(".readout i")).to_have_count(6)
        await tab.get_by_role("link", name="Show the runs side by side").click()
        dots = tab.locator(".differences thead i")
        await expect(dots).to_have_count(19)
        assert len(set(await dots.evaluate_all("dots => dots.map((dot) => dot.style.background)"))) == 19


async def test_long_names_leave_room_for_settings_and_noise(tmp_path: Path, tab: async_api.Page) -> None:
    for alpha in (0.1, 1):
        run = tmp_path / f"{'a-long-name-' * 6}{alpha}"
        histories.swept(
            run, (0.9, alpha), **dict.fromkeys(("learning-rate", "weight-decay", "momentum"), alpha)
        )
        report = json.loads((run / "report.json").read_text())
        report |= {"partition": {"alpha": alpha}, "privacy": {"budgets": []}}
        (run / "report.json").write_text(json.dumps(report))
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address())
        await expect(tab.locator("td .flag")).to_have_text(["noisy", "noisy"])
        await expect(tab.locator("thead th")).to_contain_text(["weight-decay", "partition.alpha"])
        assert await tab.locator(".scroll").evaluate("frame => frame.scrollWidth <= frame.clientWidth")


async def test_a_running_training_says_that_its_figure_is_noisy(tmp_path: Path, tab: async_api.Page) -> None:
    run, metrics = tmp_path / "run", {"accuracy": 0.87}
    histories.status(run, privacy={"noise": "Shared", "message": "The privacy noise is shared."})
    reply = round_history.Reply("Reported", notices=("NoiseAdded",))
    phases = {
        "Train": round_history.Phase(clusters={"zurich": reply}),
        "Evaluate": round_history.Phase(metrics=metrics),
    }
    histories.append(run, [round_history.Round(1, phases=phases)])
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address(run_directories.key_of(run)))
        await expect(tab.locator(".tile", has_text="0.870")).to_contain_text("added privacy noise")
        await expect(tab.locator(".tile", has_text="0.870")).to_contain_text("noise is shared")


async def test_classes_files_and_values_under_the_cursor(tmp_path: Path, tab: async_api.Page) -> None:
    run = tmp_path / "run"
    histories.end(run, 4, kept_round=3)
    histories.append(run, histories.without_the_weakest())
    (run / "files").mkdir()
    script = "<script>console.error('it ran')</script>"
    (run / "files/roc.svg").write_text(f'<svg xmlns="http://www.w3.org/2000/svg" width="9">{script}</svg>')
    (run / "files/table.csv").write_text(f"a;b\n1,5;{script}\n")
    async with serving(tmp_path, tab) as page:
        await tab.goto(page.address(run_directories.key_of(run)))
        await expect(tab.locator("#classes h2")).to_contain_text("round 3")
        await expect(tab.locator("#classes td")).to_have_text(["0.125", "0.875"])
        await expect(tab.locator("#files td")).to_have_text(["1,5", script])
        await expect(tab.locator("#files img")).to_have_js_property("naturalWidth", 9)
        await tab.locator(".u-over").hover(position={"x": 2, "y": 20})
        values = ["budapest0.800", "cleveland0.600", "all clusters0.500", "zurich0.250"]
        await expect(tab.get_by_role("tooltip").locator("p")).to_contain_text(values)


@pytest.mark.full
async def test_a_form_uploads_a_scan_and_downloads_its_mask(tab: async_api.Page, tmp_path: Path) -> None:
    predictor = predictors.Predictor(file_app.build_predictor(), "app:load")
    served = model_server.ModelServer(model_server.LoadedModel("m", "1", "00", predictor), has_form=True)
    try:
        await tab.goto(f"http://{await served.start('127.0.0.1', 0)}")
        for name, shown in (("scan.tar.gz", "ends in .nii.gz or .nii"), ("Ada.NII", "Download Ada.nii.gz")):
            (tmp_path / name).write_bytes(b"\0\xffa")
            await tab.get_by_label("scan").set_input_files(tmp_path / name)
            await tab.get_by_label("factor").fill("1.5")
            await tab.get_by_role("button", name="Ask the model").click()
            await expect(tab.get_by_role("status")).to_contain_text(shown)
        await expect(tab.locator("dd")).to_have_text(["Download Ada.nii.gz", "4.5", ".nii"])
        async with tab.expect_download() as download:
            await tab.get_by_role("link").click()
        assert Path(await (await download.value).path()).read_bytes() == b"a\xff\0"  # noqa: ASYNC240
    finally:
        await served.stop()


@pytest.mark.full
async def test_a_form_asks_a_model(tab: async_api.Page) -> None:
    def predict(inputs: dict) -> dict:
        return {"months": inputs["age"] * 12, "echo": inputs["sex"]}

    vars(predict).update(inputs={"age": "FP64", "sex": "BYTES"}, choices={"sex": ["male", NASTY]})
    vars(predict).update(example={"age": 63, "sex": "male"})
    model = model_server.LoadedModel("m", "1", "00", predictors.Predictor(predict, "app:load"))
    served = model_server.ModelServer(model, has_form=True)
    try:
        address = await served.start("127.0.0.1", 0)
        await tab.goto(f"http://{address}")
        for name in ("age", "sex"):
            await expect(tab.get_by_label(name)).to_have_value("")
        await tab.get_by_label("sex").select_option(NASTY)
        await tab.get_by_label("age").press_sequentially("1,5")
        await tab.keyboard.press("Enter")
        await expect(tab.locator("dd")).to_have_text(["18", NASTY])

        await served.stop()
        served = model_server.ModelServer(dataclasses.replace(model, version="2"), has_form=True)
        await served.start("127.0.0.1", int(address.rpartition(":")[2]))
        await tab.keyboard.press("Enter")
        await expect(tab.locator("h1")).to_have_text("m version 2")
    finally:
        await served.stop()
