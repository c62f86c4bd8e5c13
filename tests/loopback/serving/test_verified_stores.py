"""An FTP or SFTP store gets its password only after it has proved its identity."""

import contextlib
import json
import socketserver
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from coordinator.models import model_store
from federation.trust import identity
from tests.fakes import certificates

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


PARAMIKO = """
class MissingHostKeyPolicy:
    def missing_host_key(self, client, hostname, key): pass
class AutoAddPolicy(MissingHostKeyPolicy): pass
class WarningPolicy(MissingHostKeyPolicy): pass
class RejectPolicy(MissingHostKeyPolicy): pass
class BadHostKeyException(Exception): pass

class SSHClient:
    def load_system_host_keys(self): pass
    def close(self): pass
    def set_missing_host_key_policy(self, policy):
        self.policy = policy() if isinstance(policy, type) else policy
    def connect(self, hostname, port=22, username=None, password=None):
        self.policy.missing_host_key(self, hostname, b"unknown")
        print("received", password)
        raise PermissionError("no")
"""
"""The part of paramiko that meets a server with an unknown key, which refuses every login."""

CHECK = """
import sys
from coordinator.models import model_store
try:
    model_store.check("sftp://127.0.0.1/m", model_store.Key({"options.json": sys.argv[1].encode()}))
except model_store.StoreFailed as error:
    print(error)
"""


@pytest.mark.slow
def test_an_unknown_host_key_needs_the_users_consent(tmp_path: Path) -> None:
    """Only users of SFTP install paramiko. fsspec would keep its stand-in, so this needs another process."""
    (tmp_path / "paramiko.py").write_text(PARAMIKO)

    def check(**options: str) -> str:
        command = [sys.executable, "-c", CHECK, json.dumps(LOGIN | options)]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True).stdout

    refused = check()
    assert 'set "host_key_policy": "auto_add"' in refused and "hush" not in refused
    assert "received hush" in check(host_key_policy="auto_add")
