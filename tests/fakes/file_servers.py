"""Debian's vsftpd and sshd on loopback, without installing them as services. Both need root."""

from __future__ import annotations

import contextlib
import ctypes.util
import shutil
import socket
import subprocess
import tempfile
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

from tools import debian

USER = "daemon"
"""As root, sshd would need a user and a directory of its own."""


def _find(name: str, package: str) -> Path:
    program = debian.program(name, package, "sbin")
    for library, library_package in (("wrap", "libwrap0"), ("wtmpdb", "libwtmpdb0")):
        needed = subprocess.run(["ldd", program], capture_output=True, text=True, check=True).stdout
        if f"lib{library}." in needed and not ctypes.util.find_library(library):
            debian.apt_get("install", "-y", "--no-install-recommends", library_package)
    return program


@contextlib.contextmanager
def _serve(command: Sequence[str | Path], **options) -> Iterator[tuple[int, list[subprocess.Popen]]]:
    """Start a process for each connection, as inetd does. Yield the port and these processes."""
    sessions: list[subprocess.Popen] = []

    def accept() -> None:
        with contextlib.suppress(OSError):
            while True:
                with listener.accept()[0] as peer:
                    sessions.append(subprocess.Popen(command, stdin=peer, stdout=peer, **options))

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=accept)
        thread.start()
        try:
            yield listener.getsockname()[1], sessions
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()
            for session in sessions:
                session.kill()
                session.wait()


@contextlib.contextmanager
def serve_ftp(directory: Path, key_and_chain: bytes) -> Iterator[str]:
    """Yield the URL of a folder. The server has its default for `require_ssl_reuse`."""
    (directory / "server.pem").write_bytes(key_and_chain)
    (directory / "store").mkdir()
    (directory / "vsftpd.conf").write_text(
        f"listen=NO\nrun_as_launching_user=YES\nseccomp_sandbox=NO\nftp_username=root\n"
        f"anon_root={directory}/store\nanonymous_enable=YES\nwrite_enable=YES\nanon_upload_enable=YES\n"
        "anon_mkdir_write_enable=YES\nanon_other_write_enable=YES\nanon_world_readable_only=NO\n"
        f"ssl_enable=YES\nallow_anon_ssl=YES\nrsa_cert_file={directory}/server.pem\n"
    )
    with _serve([_find("vsftpd", "vsftpd"), directory / "vsftpd.conf"]) as (port, _):
        yield f"ftp://localhost:{port}{directory}/store"


@contextlib.contextmanager
def serve_sftp(host_key: bytes, authorized_key: bytes) -> Iterator[tuple[int, Path, list[subprocess.Popen]]]:
    """Yield the port, a folder that USER may write to, and a process for each connection so far."""
    with tempfile.TemporaryDirectory() as name:
        place = Path(name)
        program = _find("sshd", "openssh-server")
        settings = [f"HostKey {place}/key", f"AuthorizedKeysFile {place}/users", "StrictModes no"]
        for helper in ("session", "auth"):  # newer versions have them
            if (file := program.parents[1] / f"lib/openssh/sshd-{helper}").exists():
                settings.append(f"Sshd{helper.title()}Path {shutil.copy(file, place)}")
        (place / "config").write_text("\n".join([*settings, "Subsystem sftp internal-sftp\n"]))
        (place / "key").touch(0o600)
        (place / "key").write_bytes(host_key)
        (place / "users").write_bytes(authorized_key)
        command = [shutil.copy(program, place), "-i", "-f", place / "config", "-E", place / "log"]
        for path in (place, place / "key"):
            shutil.chown(path, USER)
        with _serve(command, user=USER) as (port, sessions):
            yield port, place, sessions
