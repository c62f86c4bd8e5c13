"""No text of a hub, an edge or an app becomes markup or a script, in any of Hanse's pages."""

import errno
import html.parser
import pathlib
from collections.abc import AsyncIterator

import aiohttp
import pytest

from hanse.api import tables
from hanse.common.display import html_elements
from hanse.ui import owner_views, run_directories, server
from tests.fakes import histories, system_calls

MARKUP = '"><script>alert(1)</script>'


class Page(html.parser.HTMLParser):
    """Reads a page as a browser does."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.tags: list[tuple[str, dict[str, str | None]]] = []
        self.texts: list[str] = []
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.append((tag, dict(attrs)))

    def handle_data(self, data: str) -> None:
        self.texts.append(data)


def test_a_report_shows_markup_as_text_and_may_load_nothing() -> None:
    body = html_elements.element("body", html_elements.element("p", MARKUP, "!", look="note", title=MARKUP))
    text = html_elements.document(MARKUP, body)
    page = Page(text)
    assert [tag for tag, _ in page.tags] == ["html", "head", *["meta"] * 3, "title", "style", "body", "p"]
    assert page.tags[-1] == ("p", {"title": MARKUP, "class": "note"}) and page.tags[-2] == ("body", {})
    assert f"{MARKUP}!" in page.texts and "alert(1)" in text.partition("</title>")[0]
    metas = [attributes for tag, attributes in page.tags if tag == "meta"]
    assert metas[0] == {"charset": "utf-8"}, "a browser must not guess an encoding in which a text is markup"
    assert metas[1]["http-equiv"] == "Content-Security-Policy"
    assert metas[1]["content"].startswith("default-src 'none'") and "script" not in metas[1]["content"]
    assert metas[2]["name"] == "viewport" and "device-width" in metas[2]["content"]
    assert page.tags[0] == ("html", {"lang": "en"}) and "</meta>" not in text and " />" not in text
    assert any("{" in style and "&gt;" not in style for style in page.texts)


def test_a_table_in_a_notebook_shows_markup_as_text() -> None:
    page = Page(tables.Table([{MARKUP: MARKUP}])._repr_html_())
    assert [tag for tag, _ in page.tags] == ["table", "tr", "th", "tr", "td", "p"]
    assert [text.lower() for text in page.texts[:-1]] == [MARKUP] * 2


def test_an_owners_page_gets_no_character_that_reorders_a_line() -> None:
    assert owner_views.visible("\x1b[2K") == "\\x1b[2K"
    document = {"terms": [{"purpose": "a\u202eb"}, ("\u200b", 3)], "open": None}
    assert owner_views.visible(document) == {
        "terms": [{"purpose": "a\\u202eb"}, ["\\u200b", 3]],
        "open": None,
    }


class Browser:
    """Has opened the address that `hanse ui` prints."""

    def __init__(self, session: aiohttp.ClientSession, origin: str, page_pass: str) -> None:
        self.session, self.origin, self.page_pass = session, origin, page_pass

    async def ask(self, path: str, method: str = "GET", **headers: str) -> aiohttp.ClientResponse:
        query = f"{'&' if '?' in path else '?'}pass={self.page_pass}"
        async with self.session.request(method, self.origin + path + query, headers=headers) as answer:
            await answer.read()
            return answer


@pytest.fixture
async def browser(tmp_path: pathlib.Path) -> AsyncIterator[Browser]:
    histories.end(tmp_path / "run", 1)
    (tmp_path / "run/files").mkdir(exist_ok=True)
    (tmp_path / "run/files/my page.html").write_text(MARKUP)
    (tmp_path / "run/files/plot.svg").write_text("<svg/>")
    runs = run_directories.Runs(tmp_path)
    await runs.poll()
    page = server.Server([runs])
    await page.start()
    try:
        async with (
            aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as session,
            session.get(page.address()) as opened,
        ):
            yield Browser(session, str(opened.url.origin()), opened.url.query["pass"])
    finally:
        await page.stop()


async def test_each_answer_of_the_page_forbids_foreign_scripts(browser: Browser) -> None:
    for path, status in (("/", 200), ("/api/trainings", 200), ("/static/absent.js", 404)):
        answer = await browser.ask(path)
        assert answer.status == status
        assert "script-src 'self';" in answer.headers["Content-Security-Policy"]
        assert answer.headers["X-Content-Type-Options"] == "nosniff"
    assert (await browser.ask("/static/..%2Fserver.py")).status == 404
    assert (await browser.ask("/")).headers["Cache-Control"] == "no-cache", "an upgrade brings other scripts"


async def test_only_the_page_itself_reads_and_changes(browser: Browser) -> None:
    assert (await browser.ask("/", Host="rebound.example")).status == 403
    assert (await browser.ask("/api/trainings", "HEAD")).status == 200
    assert (await browser.ask("/api/trainings", "POST")).status == 403
    own = {"Origin": browser.origin, "Content-Type": "application/json"}
    assert (await browser.ask("/api/trainings", "POST", **own)).status == 405
    async with browser.session.get(f"{browser.origin}/api/trainings") as without_pass:
        assert without_pass.status == 401 and "hanse ui" in await without_pass.text()
    browser.session.cookie_jar.clear()
    assert (await browser.ask("/api/trainings")).status == 401


async def test_a_file_that_the_user_may_not_read_is_not_found(
    browser: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    key = (await (await browser.ask("/api/trainings")).json())["trainings"][0]["key"]
    system_calls.fail(monkeypatch, "stat", errno.EACCES, lambda path, *_: str(path).endswith(".safetensors"))
    answer = await browser.ask(f"/api/model?key={key}")
    assert answer.status == 404 and "Permission denied" in await answer.text()


async def test_an_apps_file_is_saved_and_never_runs(browser: Browser) -> None:
    key = (await (await browser.ask("/api/trainings")).json())["trainings"][0]["key"]
    answer = await browser.ask(f"/api/app-file?key={key}&name=my page.html")
    assert answer.headers["Content-Type"] == "application/octet-stream"
    assert answer.headers["Content-Disposition"] == 'attachment; filename="my-page.html"'
    assert answer.headers["Content-Security-Policy"].startswith("sandbox; default-src 'none'")
    assert answer.headers["Cache-Control"] == "no-cache"
    image = await browser.ask(f"/api/app-file?key={key}&name=plot.svg")
    assert image.headers["Content-Type"] == "image/svg+xml"
    assert (await browser.ask("/api/app-file?key=absent&name=plot.svg")).status == 404
