"""An index that pip's or uv's settings name works for the lock and for the download."""

from __future__ import annotations

import ssl
from pathlib import Path

import pytest

from federation.trust import identity
from hanse.apps.packages import blobs, cache, indexes, locking
from hanse.common.session.session import Session
from tests.fakes import certificates, package_index
from tests.unit.hanse.apps import locked_apps

index = locked_apps.index


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def test_pips_files_and_variables_take_precedence_as_in_pip(tmp_path: Path) -> None:
    write(
        tmp_path / "site/pip/pip.conf", "[global]\nindex-url = https://all/\ncert = /ca.pem\nproxy = http://p"
    )
    write(
        tmp_path / ".config/pip/pip.conf",
        "\ufeff[global]\nindex_url = https://mine/%40\n[install]\nextra-index-url =\n  https://a\n  https://b",
    )
    inherited = {"HOME": str(tmp_path), "XDG_CONFIG_DIRS": str(tmp_path / "site"), "PIP_CERT": "/own.pem"}
    variables = indexes.variables(inherited)
    assert (
        variables["UV_DEFAULT_INDEX"] == "https://mine/%40" and variables["UV_INDEX"] == "https://a https://b"
    )
    assert (variables["SSL_CERT_FILE"], variables["HTTPS_PROXY"]) == ("/own.pem", "http://p")
    assert "UV_INDEX" not in indexes.variables(inherited | {"PIP_CONFIG_FILE": "/dev/null"})
    # An index of the app keeps uv's protection: the first index that has a package decides.
    assert "UV_INDEX_STRATEGY" not in indexes.variables(inherited, {"index": [{"url": "https://ours"}]})


@pytest.mark.slow
def test_an_extra_index_of_pip_hides_no_newer_version(
    tmp_path: Path, index: package_index.Index, monkeypatch: pytest.MonkeyPatch
) -> None:
    index.add("curves", "2.0")
    with package_index.running() as extra:
        extra.add("curves")
        monkeypatch.delenv("UV_INDEX")
        monkeypatch.setenv("PIP_EXTRA_INDEX_URL", f"http://{extra.address}/simple")
        assert locking.write(Session(), locked_apps.write_app(tmp_path, "curves")).versions == {
            "curves": "2.0"
        }


@pytest.mark.slow
def test_a_companys_ca_in_pip_conf_serves_the_lock_and_the_download(
    tmp_path: Path, index: package_index.Index, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority = certificates.Authority()
    server = authority.server(identity.CoordinatorIdentity(certificates.TRUST_DOMAIN), dns=["localhost"])
    write(tmp_path / "ca.pem", authority.bundle_pem.decode())
    write(tmp_path / "server.pem", (server.key_pem + server.chain_pem).decode())
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.pem")
    with package_index.running(tls) as private:
        private.add("inhouse")
        url = f"https://{private.address.replace('127.0.0.1', 'localhost')}/simple"
        write(tmp_path / "pip.conf", f"[global]\nindex-url = {url}\ncert = {tmp_path / 'ca.pem'}")
        for name in ("UV_DEFAULT_INDEX", "UV_INDEX_URL", "PIP_INDEX_URL", "PIP_CERT", "SSL_CERT_FILE"):
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
        monkeypatch.setenv("NO_PROXY", "localhost")
        app = locked_apps.write_app(tmp_path, "inhouse")
        blobs.fetch(Session(), app, locking.write(Session(), app).blobs)
        assert private.downloads


def test_pips_proxy_serves_the_lock_and_the_download(
    tmp_path: Path, index: package_index.Index, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The index answers as a proxy too. The address that pip's settings name has no listener."""
    write(
        tmp_path / "pip.conf",
        f"[global]\nindex-url = http://127.0.0.2:1/simple\nproxy = http://{index.address}",
    )
    for name in (
        "UV_DEFAULT_INDEX",
        "UV_INDEX_URL",
        "PIP_INDEX_URL",
        "HTTP_PROXY",
        "HTTPS_PROXY",
        "NO_PROXY",
    ):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.lower(), raising=False)
    monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
    app = locked_apps.write_app(tmp_path, "curves")
    lock = locking.write(Session(), app)
    blobs.fetch(Session(), app, lock.blobs)
    assert cache.has(lock.blobs[0])


def test_a_login_in_uv_toml_also_serves_the_download(
    tmp_path: Path, index: package_index.Index, monkeypatch: pytest.MonkeyPatch
) -> None:
    index.login = "ada:secret"
    write(
        tmp_path / "uv/uv.toml",
        f'[[index]]\nurl = "http://ada:secret@{index.address}/simple"\ndefault = true',
    )
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.delenv("UV_DEFAULT_INDEX")
    app = locked_apps.write_app(tmp_path, "curves")
    lock = locking.write(Session(), app)
    blobs.fetch(Session(), app, lock.blobs)
    assert cache.has(lock.blobs[0])
