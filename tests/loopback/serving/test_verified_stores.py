"""An FTP or SFTP store gets its password only after it has proved its identity."""

import contextlib
import json
import random
import socketserver
import ssl
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from coordinator.models import model_store
from federation.trust import identity
from tests.fakes import certificates, file_servers

LOGIN = {"username": "hanse", "password": "hush"}


@contextlib.contextmanager
def serve_logins(context: ssl.SSLContext | None) -> Iterator[tuple[int, list[str]]]:
    """Yield the port of an FTP server that refuses every login, and the passwords that it has received."""
    passwords: list[str] = []

    class Session(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
                connection = self.request
                connection.sendall(b"220 ready\r\n")
                while line := connection.recv(1024).decode().strip():
                    verb, _, argument = line.partition(" ")
                    if verb == "AUTH" and context is not None:
                        connection.sendall(b"234 go on\r\n")
                        connection = stack.enter_context(context.wrap_socket(connection, server_side=True))
                        continue
                    if verb == "PASS":
                        passwords.append(argument)
                    connection.sendall(b"331 password\r\n" if verb == "USER" else b"530 no\r\n")
                    if verb != "USER":
                        return

    with socketserver.TCPServer(("127.0.0.1", 0), Session) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield server.server_address[1], passwords
        finally:
            server.shutdown()
            thread.join()


def refusal(url: str, files: dict[str, bytes], **options: object) -> str:
    with pytest.raises(model_store.StoreFailed) as raised:
        model_store.check(
            url, model_store.Key({"options.json": json.dumps(LOGIN | options).encode(), **files})
        )
    return str(raised.value)


@pytest.mark.promise("An FTP store is verified before it gets the password")
def test_a_certificate_needs_a_trusted_ca_and_the_right_name(tmp_path: Path) -> None:
    authority = certificates.Authority()
    issued = authority.server(identity.CoordinatorIdentity("hanse.local"), dns=["localhost"])
    (tmp_path / "server.pem").write_bytes(issued.key_pem + issued.chain_pem)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem")
    trusted = {"ca.crt": authority.bundle_pem}
    with serve_logins(context) as (port, passwords):
        assert "add its CA to the store's Secret as ca.crt" in refusal(
            f"ftp://localhost:{port}/m", {}, tls=True
        )
        assert "mismatch" in refusal(f"ftp://127.0.0.1:{port}/m", trusted)
        assert not passwords
        refusal(f"ftp://localhost:{port}/m", trusted)
        assert passwords == ["hush"]


def test_a_server_without_tls_needs_the_users_consent() -> None:
    with serve_logins(None) as (port, passwords):
        assert 'set "tls": false' in refusal(f"ftp://127.0.0.1:{port}/m", {})
        assert not passwords
        refusal(f"ftp://127.0.0.1:{port}/m", {}, tls=False)
        assert passwords == ["hush"]


def store_and_fetch(url: str, key: model_store.Key, place: Path) -> None:
    """The model is larger than a chunk of `fetch`."""
    model = random.Random(181).randbytes(model_store.COPY_CHUNK_BYTES + 300_000)
    model_store.check(url, key)
    for number in (1, 2):
        card = json.dumps({"round": number, "sha256": str(number)}).encode()
        model_store.add(url, card, {model_store.MODEL: model if number == 2 else b"old"}, key)
    assert model_store.prune(url, 1, key, in_use=()) == [1]
    assert model_store.list_rounds(url, key) == [2]
    model_store.fetch(f"{url}/2", model_store.MODEL, place / "fetched", key)
    assert (place / "fetched").read_bytes() == model


@pytest.mark.machine
def test_vsftpd_with_its_defaults_stores_a_model(tmp_path: Path) -> None:
    authority = certificates.Authority()
    issued = authority.server(identity.CoordinatorIdentity("hanse.local"), dns=["localhost"])
    key = model_store.Key({"options.json": b"{}", "ca.crt": authority.bundle_pem})
    with file_servers.serve_ftp(tmp_path, issued.key_pem + issued.chain_pem) as url:
        store_and_fetch(f"{url}/team/training", key, tmp_path)


def generate_ssh_key() -> tuple[bytes, str]:
    key = ed25519.Ed25519PrivateKey.generate()
    private = key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption())
    return private, key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()


@pytest.mark.machine
@pytest.mark.promise("An SFTP store is verified with the known hosts, and a revoked key is refused")
def test_an_unknown_host_key_needs_the_users_consent(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """With a real sshd, and with the lines in known_hosts that paramiko cannot read."""
    (host_private, host), (user_private, user), (_, other) = (generate_ssh_key() for _ in range(3))
    (tmp_path / "id").write_bytes(user_private)
    login = {"username": file_servers.USER, "key_filename": str(tmp_path / "id"), "allow_agent": False}
    monkeypatch.setenv("HOME", str(tmp_path))

    def build_key(*lines: str, **options: str) -> model_store.Key:
        files = {"known_hosts": "\n".join(lines).encode()} if lines else {}
        return model_store.Key({"options.json": json.dumps(login | options).encode(), **files})

    with file_servers.serve_sftp(host_private, user.encode()) as (port, folder, sessions):
        url, name = f"sftp://127.0.0.1:{port}{folder}/models", f"[127.0.0.1]:{port}"
        unusual = (f"@cert-authority * {other}", f"@revoked * {other}", "damaged ssh-rsa A", "# a comment")
        for key, cause in (
            (build_key(*unusual), 'set "host_key_policy": "auto_add"'),
            (build_key(f"{name} {other}"), "differs from the one in known_hosts"),
            (build_key(f"{name} {host}", f"@revoked * {host}"), "is marked @revoked"),
            (build_key(f"@revoked * {host}", host_key_policy="auto_add"), "is marked @revoked"),
        ):
            with pytest.raises(model_store.StoreFailed, match=cause):
                model_store.check(url, key)
        assert "Accepted" not in (folder / "log").read_text()

        store_and_fetch(url, build_key(*unusual, f"{name}\t{host} a comment"), tmp_path)
        model_store.check(url, build_key(host_key_policy="auto_add"))
        (tmp_path / ".ssh").mkdir()
        (tmp_path / ".ssh/known_hosts").write_text("\n".join([*unusual, f"{name} {host}"]))
        model_store.check(url, build_key())
        for session in sessions:  # each ends when its connection is closed
            session.wait(120)
