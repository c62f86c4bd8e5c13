"""Which requests the page's server answers."""

from __future__ import annotations

import pytest

from hanse.ui import guard

HERE = {"Host": "127.0.0.1:8080"}


def test_a_token_gives_the_cookie_once() -> None:
    access = guard.Guard()
    token, second_token = access.new_token(), access.new_token()
    cookie = access.redeem(token)
    assert access.accepts(cookie, access.page_pass)
    assert access.redeem(token) == ""
    assert access.redeem(second_token) == cookie
    assert not access.accepts("", access.page_pass)
    assert not access.accepts(cookie, "") and not access.accepts(cookie, cookie)
    assert not access.accepts(guard.Guard().redeem("é"), access.page_pass)


@pytest.mark.parametrize(
    ("headers", "is_answered"),
    [
        (HERE, True),
        ({"Host": "localhost:9"}, True),  # through `ssh -L 9:127.0.0.1:8080`
        (HERE | {"Origin": "http://127.0.0.1:8080", "Sec-Fetch-Site": "same-origin"}, True),
        (HERE | {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}, True),  # a link in a chat
        ({}, False),
        ({"Host": "rebound.example:8080"}, False),
        ({"Host": "127.0.0.1.rebound.example"}, False),
        ({"Host": "[::1"}, False),
        (HERE | {"Origin": "http://127.0.0.1:9090"}, False),
        (HERE | {"Origin": "null"}, False),
        (HERE | {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "no-cors"}, False),
    ],
)
def test_other_sites_are_refused(headers: dict[str, str], is_answered: bool) -> None:
    assert (guard.refusal(headers) == "") == is_answered


@pytest.mark.parametrize(
    ("origin", "content_type", "may_change"),
    [
        ("http://127.0.0.1:8080", "application/json", True),
        ("http://127.0.0.1:8080", "application/json; charset=utf-8", True),
        ("http://127.0.0.1:8080", "text/plain; application/json", False),  # a form can send this
        ("http://127.0.0.1:8080", None, False),
        ("http://127.0.0.1:9090", "application/json", False),
        (None, "application/json", False),
    ],
)
def test_only_a_script_of_the_page_changes_something(origin, content_type, may_change: bool) -> None:
    headers = {
        name: value for name, value in {"Origin": origin, "Content-Type": content_type}.items() if value
    }
    assert (guard.refusal_to_change(HERE | headers) == "") == may_change


def test_a_cookie_that_is_no_utf_8_is_refused_like_any_other() -> None:
    access = guard.Guard()
    assert not access.accepts("\udcff", access.page_pass)
