"""Tests for kubeconfigs written by people and tools, with a server that returns the request that
it received.
"""

from __future__ import annotations

import base64
import datetime as dt
import json
import os
import pathlib
import ssl
import sys
import time
from collections.abc import AsyncIterator, Callable

import aiohttp.web
import hypothesis
import pytest
import yaml
from hypothesis import strategies as st

from federation import http_requests
from federation.kube import client, errors, kubeconfig, login_plugin, logins
from federation.trust import identity
from tests.fakes import certificates, wrong_servers
from tests.unit.federation.api.text.yaml_nodes import NODES

AUTHORITY = certificates.Authority()
LIFETIME = dt.timedelta(days=1)  # from the collection of the tests, which may be hours before they run
CA_DATA = base64.b64encode(AUTHORITY.bundle_pem).decode()
KUBECONFIG = """
apiVersion: v1
kind: Config
clusters:
- name: hub
  cluster:
    server: {server}
    tls-server-name: localhost
    certificate-authority-data: CA_DATA
contexts:
- name: hub
  context: {{cluster: hub, user: me, namespace: cardiology}}
current-context: hub
users:
- name: me
  user: {user}
""".replace("CA_DATA", CA_DATA)


class Server:
    """An API server that knows its version, the tokens that it takes, and how to renew one."""

    def __init__(self) -> None:
        self.url = self.plain_url = ""
        self.heard: list[aiohttp.web.Request] = []
        self.valid: set[str | int | None] = {"Bearer abc"}
        """Values of the header Authorization, and serial numbers of certificates."""

    async def answer(self, request: aiohttp.web.Request) -> aiohttp.web.Response:
        self.heard.append(request)
        if request.path.endswith("openid-configuration"):
            return aiohttp.web.json_response({"token_endpoint": f"{self.plain_url}/renew"})
        if request.path == "/renew":
            form = await request.post()
            return aiohttp.web.json_response(
                {"id_token": id_token(600), "refresh_token": f"{form['refresh_token']}+"}
            )
        certificate = request.get_extra_info("peercert")
        caller = int(certificate["serialNumber"], 16) if certificate else request.headers.get("Authorization")
        if caller not in self.valid:
            return aiohttp.web.json_response({}, status=401)
        return aiohttp.web.json_response({"gitVersion": "v1.36.3"})


@pytest.fixture
async def server(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Server]:
    """Serve on a port of this machine."""
    fake, app = Server(), aiohttp.web.Application()
    app.router.add_route("*", "/{path:.*}", fake.answer)
    runner = aiohttp.web.AppRunner(app)
    await runner.setup()
    site = aiohttp.web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    issued = AUTHORITY.issue(
        identity.CoordinatorIdentity(certificates.TRUST_DOMAIN), dns=["localhost"], lifetime=LIFETIME
    )
    pem = tmp_path_factory.mktemp("server") / "tls.pem"
    pem.write_bytes(issued.chain_pem + issued.key_pem)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cadata=AUTHORITY.bundle_pem.decode())
    tls.verify_mode = ssl.CERT_OPTIONAL
    tls.load_cert_chain(pem)
    await aiohttp.web.TCPSite(runner, "127.0.0.1", 0, ssl_context=tls).start()
    fake.plain_url = f"http://127.0.0.1:{runner.addresses[0][1]}"
    fake.url = f"https://127.0.0.1:{runner.addresses[1][1]}"
    yield fake
    await runner.cleanup()


def id_token(seconds: float) -> str:
    payload = (
        base64.urlsafe_b64encode(json.dumps({"exp": time.time() + seconds}).encode()).decode().rstrip("=")
    )
    return f"e30.{payload}.c2ln"


def names(directory: pathlib.Path) -> list[str]:
    return [path.name for path in directory.iterdir()]


async def version(files: kubeconfig.Files, context: str | None = None) -> str:
    async with await client.Client.connect(files, context, patience_seconds=0) as api:
        return await api.version()


FORMS = {
    "plain": lambda text: text,
    "a last document without anything": lambda text: f"{text}---\n",
    "a tab before a comment": lambda text: text.replace("kind: Config", "kind: Config\t# mine"),
    "JSON with tabs": lambda text: json.dumps(__import__("yaml").safe_load(text), indent="\t"),
    "Windows": lambda text: "\ufeff" + text.replace("\n", "\r\n"),
    "a token with a line break": lambda text: text.replace("token: abc", 'token: "abc\\n"'),
}


@pytest.mark.parametrize("form", FORMS)
async def test_what_kubectl_reads_is_read(server: Server, tmp_path: pathlib.Path, form: str) -> None:
    """However it was saved."""
    file = tmp_path / "config"
    file.write_text(FORMS[form](KUBECONFIG.format(server=server.url, user="{token: abc}")), newline="")
    assert await version(file) == "v1.36.3"


async def test_several_files_are_one(server: Server, tmp_path: pathlib.Path) -> None:
    """The first that has a name counts; one that is not there is passed over."""
    complete = KUBECONFIG.format(server=server.url, user="{token: abc}")
    users = tmp_path / "users"
    users.write_text(
        "users: [{name: me, user: {token: abc}}]\ncontexts: [{name: mine, context: {cluster: hub, user: me}}]"
    )
    second_file = tmp_path / "rest"
    second_file.write_text(complete.replace("token: abc", "token: other"))
    assert await version([tmp_path / "none", users, second_file]) == "v1.36.3"
    assert await version([users, second_file], "mine") == "v1.36.3"


BAD = {
    "": "has no current context",
    "```yaml\nkind: Config\n```": "is not YAML",
    KUBECONFIG.format(server="x", user="{}").replace(
        "current-context: hub", ""
    ): "name one with --context, one of hub",
    KUBECONFIG.format(server="x", user="{}").replace(
        "- name: me", "- name: you"
    ): "users has no me; there is you",
    KUBECONFIG.format(server="x", user="{token: 7}"): "token must be text",
    KUBECONFIG.format(server="x", user="{auth-provider: {name: azure}}"): "auth-provider azure is not known",
    KUBECONFIG.format(
        server="x", user="{exec: {command: no-such-login, installHint: get it}}"
    ): "No such file or directory; get it",
    KUBECONFIG.format(server="x", user="{exec: {command: 'false'}}"): "it ended with 1",
    KUBECONFIG.format(server="x", user="{exec: {command: 'true'}}"): "did not print an ExecCredential",
    KUBECONFIG.format(server="https://x", user="{client-certificate: none.pem}"): "none.pem",
    KUBECONFIG.format(server="x\n    proxy-url: socks5://p:1", user="{}"): "neither http nor https",
    KUBECONFIG.format(server="x", user="{exec: {command: 'yes'}}"): "it printed more than",
    KUBECONFIG.format(server="https://x", user="{client-certificate-data: eA==}"): "cannot be used",
    "clusters: {a: b}": "must be a list",
    "users: [a]": "must have a name and a user",
}


@pytest.mark.parametrize("text", BAD, ids=list(BAD.values()))
async def test_what_cannot_be_used_gets_a_sentence(tmp_path: pathlib.Path, text: str) -> None:
    """Nothing is sent without the credentials that the file asks for."""
    file = tmp_path / "config"
    file.write_text(text)
    with pytest.raises(errors.NotConfigured, match=BAD[text]) as caught:
        await client.Client.connect(file)
    assert "\n" not in str(caught.value)


async def test_a_plugin_is_asked_again_when_its_token_is_refused(
    server: Server, tmp_path: pathlib.Path
) -> None:
    """The plugin gets the cluster's data, and is called once for many requests."""
    (tmp_path / "login.py").write_text(f"""
import json, os, pathlib
assert json.loads(os.environ["KUBERNETES_EXEC_INFO"])["spec"]["cluster"]["server"] == "{server.url}"
count = pathlib.Path("{tmp_path}/count")
count.write_text(count.read_text() + "x" if count.exists() else "x")
token = {{"token": count.read_text(), "expirationTimestamp": os.environ["UNTIL"]}}
print(json.dumps({{"kind": "ExecCredential", "status": token}}))
""")
    plugin = {
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": sys.executable,
        "args": [str(tmp_path / "login.py")],
        "env": [{"name": "UNTIL", "value": "2999-01-01T00:00:00Z"}],
        "provideClusterInfo": True,
    }
    file = tmp_path / "config"
    file.write_text(KUBECONFIG.format(server=server.url, user=json.dumps({"exec": plugin})))
    async with await client.Client.connect(file, patience_seconds=5) as api:
        for token in ("x", "x", "xx"):
            server.valid = {f"Bearer {token}"}
            assert await api.version() == "v1.36.3"
    sent = [request.headers["Authorization"] for request in server.heard]
    assert sent == ["Bearer x", "Bearer x", "Bearer x", "Bearer xx"]


@pytest.mark.parametrize(
    ("until", "least", "most"), [("+00:00", 3000, 3600), ("Z", 3000, 3600), ("?", 1e9, 1e999)]
)
async def test_a_token_holds_until_it_expires(until: str, least: float, most: float) -> None:
    """Some plugins return the time of expiry. The others are called again when the server refuses
    the token.
    """
    at = dt.datetime.now(dt.UTC) + dt.timedelta(hours=1)
    printed = json.dumps({"status": {"token": "t", "expirationTimestamp": f"{at:%Y-%m-%dT%H:%M:%S}{until}"}})
    credentials = await logins.of_user({"exec": {"command": "echo", "args": [printed]}}, {})()
    assert credentials.authorization == "Bearer t"
    assert least <= credentials.renew_at - time.time() <= most


@pytest.mark.parametrize(("expiry", "refusals"), [("2001-01-01T00:00:00Z", 0), (None, 2)])
async def test_a_plugins_certificate_is_renewed(
    server: Server, tmp_path: pathlib.Path, expiry: str | None, refusals: int
) -> None:
    """After its expiry, or after the server has refused it."""
    file, printed = tmp_path / "config", tmp_path / "credential.json"

    def rotate() -> None:
        issued = AUTHORITY.issue(
            identity.ClusterIdentity(certificates.TRUST_DOMAIN, "zurich"), lifetime=LIFETIME
        )
        status = {
            "clientCertificateData": issued.chain_pem.decode(),
            "clientKeyData": issued.key_pem.decode(),
        }
        printed.write_text(json.dumps({"status": {**status, "expirationTimestamp": expiry}}))
        server.valid = {issued.serial}

    user = json.dumps({"exec": {"command": "cat", "args": [str(printed)]}})
    file.write_text(KUBECONFIG.format(server=server.url, user=user))
    rotate()
    async with await client.Client.connect(file, patience_seconds=0) as api:
        for _ in range(3):
            assert await api.version() == "v1.36.3"
            rotate()
    assert len(server.heard) == 3 + refusals


async def test_a_plugin_gets_its_extension_and_shows_its_prompt(
    tmp_path: pathlib.Path, capfd: pytest.CaptureFixture[str]
) -> None:
    """The cluster's CA is passed also if the kubeconfig names its file."""
    (tmp_path / "ca.crt").write_bytes(AUTHORITY.bundle_pem)
    extension = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "hub"}}
    cluster = {"certificate-authority": str(tmp_path / "ca.crt"), "extensions": [{"name": "x"}, extension]}
    script = """echo "$KUBERNETES_EXEC_INFO" >&2; echo '{"status": {"token": "t"}}'"""
    await login_plugin.run({"command": "sh", "args": ["-c", script], "provideClusterInfo": True}, cluster)
    passed = json.loads(capfd.readouterr().err)["spec"]["cluster"]
    assert passed == {"certificate-authority-data": CA_DATA, "config": {"audience": "hub"}}


@pytest.mark.parametrize(
    ("is_terminal", "mode", "token"),
    [
        (True, "IfAvailable", "t-typed"),
        (True, "Never", "t-"),
        (False, "IfAvailable", "t-"),
        (False, "Always", ""),
    ],
)
async def test_a_plugin_reads_only_from_a_terminal(is_terminal: bool, mode: str, token: str) -> None:
    """What is piped into a command is meant for the command."""
    script = """read word; printf '{"status": {"token": "t-%s"}}' "$word" """
    settings = {"command": "sh", "args": ["-c", script], "interactiveMode": mode}
    reading, writing = reversed(os.openpty()) if is_terminal else os.pipe()
    original = os.dup(0)
    try:
        os.write(writing, b"typed\n")
        os.dup2(reading, 0)
        if token:
            assert await login_plugin.run(settings, {}) == {"token": token}
        else:
            with pytest.raises(errors.NotConfigured, match="needs a terminal"):
                await login_plugin.run(settings, {})
    finally:
        os.dup2(original, 0)
        for descriptor in (original, reading, writing):
            os.close(descriptor)


async def test_a_plugin_that_hangs_is_ended(monkeypatch: pytest.MonkeyPatch) -> None:
    """Nobody may be there to log in."""
    monkeypatch.setattr(login_plugin, "LOGIN_SECONDS", 0.01)
    with pytest.raises(errors.NotConfigured, match="did not end"):
        await login_plugin.run({"command": "tail", "args": ["-f", os.devnull]}, {})


async def test_no_token_is_sent_over_plain_http(server: Server, tmp_path: pathlib.Path) -> None:
    """The refusal gives this as its reason."""
    file = tmp_path / "config"
    file.write_text(KUBECONFIG.format(server=server.plain_url, user="{token: abc}"))
    with pytest.raises(errors.Forbidden, match="not sent over plain http"):
        await version(file)
    assert not any("Authorization" in request.headers for request in server.heard)


@pytest.mark.parametrize(
    ("body", "status", "message"),
    [
        (b"{}", 200, "does not answer like an API server"),
        (b"[]", 200, "does not answer like an API server"),
        (b"<html>", 200, "does not answer like an API server"),
        (b'{"code": "denied", "details": "by the gateway"}', 403, "by the gateway"),
        (b'{"metadata": {"continue": "more"}}', 200, "more than 3 pages"),
        (wrong_servers.endless, 200, "more than 1 MiB"),
        (wrong_servers.endless, 404, "answered 404"),
    ],
)
async def test_a_wrong_server_gets_a_sentence(
    body: bytes | wrong_servers.Body,
    status: int,
    message: str,
    tmp_path: pathlib.Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Neither an answer nor a list is read without end."""
    monkeypatch.setattr(client, "MAXIMUM_ANSWER_BYTES", 2**20)
    monkeypatch.setattr(client, "MAXIMUM_PAGES", 3)
    file = tmp_path / "config"
    with wrong_servers.serve(body, status) as url:
        file.write_text(KUBECONFIG.format(server=url, user="{}"))
        async with await client.Client.connect(file, patience_seconds=0) as api:
            with pytest.raises(errors.KubernetesError, match=message):
                await api.list("Pod")


async def test_an_issuer_cannot_answer_without_end(server: Server, tmp_path: pathlib.Path) -> None:
    """It has a limit of its own."""
    file = tmp_path / "config"
    with wrong_servers.serve(wrong_servers.endless) as issuer:
        settings = {"refresh-token": "r", "client-id": "kubectl", "idp-issuer-url": issuer}
        user = json.dumps({"auth-provider": {"name": "oidc", "config": settings}})
        file.write_text(KUBECONFIG.format(server=server.url, user=user))
        with pytest.raises(errors.NotConfigured, match="more than 1 MiB"):
            await version(file)


async def test_an_id_token_is_renewed(server: Server, tmp_path: pathlib.Path) -> None:
    """Only if it has expired."""
    for left, renewals in ((600, 0), (-5, 1)):
        settings = {"id-token": id_token(left), "refresh-token": "r", "client-id": "kubectl"}
        settings["idp-issuer-url"] = server.plain_url
        file = tmp_path / "config"
        user = json.dumps({"auth-provider": {"name": "oidc", "config": settings}})
        file.write_text(KUBECONFIG.format(server=server.url, user=user))
        with pytest.raises(errors.Forbidden):  # the server takes no such token, and was shown it
            await version(file)
        assert sum(request.path == "/renew" for request in server.heard) == renewals


@pytest.mark.parametrize("write", [json.dumps, yaml.safe_dump])
async def test_renewed_tokens_are_saved_for_kubectl(
    write: Callable[..., str], server: Server, tmp_path: pathlib.Path
) -> None:
    """Some providers accept a refresh token only once. The rest of the file stays as it is."""
    settings = {
        "id-token": id_token(-60),
        "refresh-token": "r",
        "client-id": "r",
        "idp-issuer-url": server.plain_url,
    }
    user = {"auth-provider": {"name": "oidc", "config": settings}}
    before = yaml.safe_load(KUBECONFIG.format(server=server.url, user=json.dumps(user)))
    file = tmp_path / "config"
    file.write_text(f"# mine\n{write(before)}")
    for _ in range(2):
        with pytest.raises(errors.Forbidden):  # the server does not know these tokens
            await version(file)
    assert sum(request.path == "/renew" for request in server.heard) == 1
    saved = yaml.safe_load(file.read_text())
    config = saved["users"][0]["user"]["auth-provider"]["config"]
    assert config == {**settings, "refresh-token": "r+", "id-token": config["id-token"]}
    saved["users"] = before["users"]
    assert saved == before
    assert file.read_text().startswith("# mine\n")
    assert names(tmp_path) == ["config"]


async def test_a_user_may_act_as_another(server: Server, tmp_path: pathlib.Path) -> None:
    """With all groups."""
    file = tmp_path / "config"
    user = "{token: abc, as: jane, as-groups: [a, b], as-user-extra: {scope: [view], acme.com/50%: [x]}}"
    file.write_text(KUBECONFIG.format(server=server.url, user=user))
    await version(file)
    (request,) = server.heard
    assert request.headers["Impersonate-User"] == "jane"
    assert request.headers.getall("Impersonate-Group") == ["a", "b"]
    assert request.headers["Impersonate-Extra-scope"] == "view"
    assert request.headers["Impersonate-Extra-acme.com%2F50%25"] == "x"


async def test_a_proxy_of_the_file_is_used(server: Server, tmp_path: pathlib.Path) -> None:
    """It sees the whole address."""
    file = tmp_path / "config"
    behind_proxy = f"http://api.invalid\n    proxy-url: {server.plain_url}"
    server.valid = {None}
    file.write_text(KUBECONFIG.format(server=behind_proxy, user="{token: abc}"))
    assert await version(file) == "v1.36.3"
    assert server.heard[0].host == "api.invalid"


@pytest.mark.parametrize(
    ("server", "excepted", "want"),
    [
        ("https://10.2.3.4:6443", "10.0.0.0/8", None),
        ("https://11.2.3.4:6443", "10.0.0.0/8", "http://p:3128"),
        ("https://[fd00::1]:6443", "fd00::/8", None),
        ("https://api.example.org", ".example.org", None),
        ("https://example.org", ".example.org", "http://p:3128"),
        ("https://api.example.org", "example.org", None),
        ("https://example.org", " example.org ,x", None),
        ("https://notexample.org", "example.org", "http://p:3128"),
        ("https://example.org:6443", "example.org:443", "http://p:3128"),
        ("https://example.org:6443", "example.org:6443", None),
        ("https://example.org", "example.org:443", None),
        ("https://example.org", "*", None),
        ("https://127.0.0.1:6443", "", None),
        ("http://example.org", "", None),
    ],
)
def test_a_proxy_of_the_environment_is_used_as_kubectl_does(
    server: str, excepted: str, want: str | None
) -> None:
    """Ranges of addresses count, too."""
    environment = {"HTTPS_PROXY": "p:3128", "NO_PROXY": excepted}
    assert http_requests.proxy_for(server, environment) == want


@hypothesis.given(
    NODES, st.sampled_from(["clusters", "users", "contexts", "current-context", "user", "cluster"])
)
def test_any_kubeconfig_is_read_or_gets_a_sentence(
    tmp_path_factory: pytest.TempPathFactory, value: str, field: str
) -> None:
    """This holds for any value of a field."""
    file = tmp_path_factory.getbasetemp() / "any-kubeconfig"
    lines = KUBECONFIG.format(server="https://example.org", user="{token: abc}").splitlines()
    file.write_text(
        "\n".join(f"{line.partition(':')[0]}: {value}" if f"{field}:" in line else line for line in lines)
    )
    try:
        cluster, user = kubeconfig.read(file, None)
    except errors.NotConfigured:
        return
    assert isinstance(cluster["server"], str)
    assert isinstance(user, dict)
