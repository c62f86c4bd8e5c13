"""Which proxy leads to an address."""

from __future__ import annotations

import pathlib
import urllib.parse

import hypothesis
import pytest
from hypothesis import strategies as st

from federation.wire.network import proxies

PROXY = "http://proxy.example.org:3128"
HUB = "hub.example.org:443"


@pytest.mark.parametrize(
    ("environment", "address", "want"),
    [
        ({}, HUB, ""),
        ({"HTTPS_PROXY": PROXY}, HUB, PROXY),
        ({"https_proxy": PROXY}, HUB, PROXY),
        ({"HTTPS_PROXY": "proxy.example.org:3128"}, HUB, PROXY),
        ({"HTTPS_PROXY": "http://me:secret@[2001:db8::1]"}, HUB, "http://me:secret@[2001:db8::1]:80"),
        ({"HTTPS_PROXY": PROXY}, "127.0.0.1:443", ""),
        ({"HTTPS_PROXY": PROXY}, "localhost:443", ""),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "example.org"}, HUB, ""),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "10.0.0.0/8, .example.org"}, HUB, ""),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "*.example.org"}, HUB, ""),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "hub.example.org:8443"}, HUB, PROXY),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "ample.org"}, HUB, PROXY),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "10.0.0.0/8"}, "10.1.2.3:443", ""),
        ({"HTTPS_PROXY": PROXY, "no_proxy": "fd00::/8"}, "[fd00::2]:443", ""),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "*"}, HUB, ""),
    ],
)
def test_the_environment_says_what_goes_through_the_proxy(
    environment: dict[str, str], address: str, want: str
) -> None:
    assert proxies.choose(address, environment) == want


@pytest.mark.parametrize("url", ["socks5://me:secret@proxy:1080", "http://me:secret@proxy:port", "http://"])
def test_a_proxy_that_cannot_be_used_is_refused_without_its_password(url: str) -> None:
    with pytest.raises(proxies.ProxyUnusable, match="want http://HOST:PORT") as caught:
        proxies.choose(HUB, {"HTTPS_PROXY": url})
    assert "secret" not in str(caught.value)


@hypothesis.given(st.text(st.sampled_from("aB3:/?#[]@% \\ä")))
def test_a_password_never_changes_the_address(password: str) -> None:
    encoded = urllib.parse.quote(password, safe="")
    for typed in (encoded, password.replace("%", "%25")):
        url = proxies.checked(f"http://me:{typed}@proxy.example.org:3128")
        assert (proxies.without_login(url), proxies.checked(url)) == (PROXY, url)
        assert proxies.login_of(url) == {"username": "me", "password": password}


def test_a_secret_from_files_as_editors_save_them(tmp_path: pathlib.Path) -> None:
    (tmp_path / "..data").mkdir()
    assert proxies.with_mounted_login(PROXY, tmp_path) == PROXY
    (tmp_path / "password").write_bytes(b"\xef\xbb\xbf50%25 off\r\n")
    with pytest.raises(proxies.ProxyUnusable, match="hanse-proxy needs the keys username and password"):
        proxies.with_mounted_login(PROXY, tmp_path)
    (tmp_path / "username").write_text("me\n")
    login = proxies.login_of(proxies.with_mounted_login(PROXY, tmp_path))
    assert login == {"username": "me", "password": "50%25 off"}


def test_the_login_in_the_settings_of_an_installed_edge_is_used(tmp_path: pathlib.Path) -> None:
    assert proxies.with_mounted_login("http://me:old@proxy:80", tmp_path) == "http://me:old@proxy:80"
