"""Opens FTP and SFTP stores so that a password or a model goes only to a server that has proved its identity.

fsspec's own classes verify nothing: FTP has no TLS by default and accepts any certificate with it, and SFTP
never loads known host keys. The subclasses here replace only how they connect.
"""

from __future__ import annotations

import contextlib
import ftplib
import pathlib
import socket
import ssl
import tempfile
from collections.abc import Callable, Mapping
from typing import Any

from fsspec.implementations import ftp

CA_FILE, KNOWN_HOSTS = "ca.crt", "known_hosts"
"""The keys in a store's Secret."""

_SSH_SCHEMES = ("sftp", "ssh")
_ACCEPTING_POLICIES = ("auto_add", "warning")


class NotVerified(Exception):
    """The server has not proved its identity. The text has the next step, and no credentials."""


class Connected:
    """A file system with one connection. fsspec leaves it open, and a server allows only a few."""

    disconnect: Callable[[], None]


def open_filesystem(
    url: str, options: Mapping[str, Any], files: Mapping[str, bytes]
) -> tuple[Any, str] | None:
    """Connect to a store, and return its file system and the URL's path in it.

    Args:
        url: Of the store, with a scheme in lower case.
        options: The arguments of fsspec's class.
        files: The keys and values of the store's Secret.

    Returns:
        None for another kind of store, or for FTP without TLS.

    Raises: NotVerified, ImportError, and whatever fsspec's class raises.
    """
    scheme = url.partition("://")[0]
    if scheme == "ftp" and options.get("tls") is not False:
        store_class, options = _define_ftp(files.get(CA_FILE)), {**options, "tls": options.get("tls") or True}
    elif scheme in _SSH_SCHEMES:
        verifies = options.get("host_key_policy") not in _ACCEPTING_POLICIES
        store_class = _define_sftp(files.get(KNOWN_HOSTS), verifies=verifies)
        options = {name: value for name, value in options.items() if name != "host_key_policy"}
    else:
        return None
    arguments = {**store_class._get_kwargs_from_urls(url), **options}
    return store_class(skip_instance_cache=True, **arguments), store_class._strip_protocol(url)


class _SessionReuse(ftplib.FTP_TLS):
    """vsftpd and ProFTPD accept only a data connection that resumes the control connection's TLS session."""

    def ntransfercmd(self, cmd: str, rest: int | str | None = None) -> tuple[socket.socket, int | None]:
        assert isinstance(self.sock, ssl.SSLSocket)
        connection, size = ftplib.FTP.ntransfercmd(self, cmd, rest)  # noqa: S321  (TLS follows)
        return self.context.wrap_socket(
            connection, server_hostname=self.host, session=self.sock.session
        ), size


class _ExplicitTls(_SessionReuse):
    def auth(self) -> str:
        try:
            return super().auth()
        except ftplib.error_perm:
            raise NotVerified(
                'the server offers no TLS; enable FTPS there, or set "tls": false in options.json of the '
                "store's Secret to send the password and the models unencrypted"
            ) from None


class _ImplicitTls(_SessionReuse):
    """The connection begins with TLS. fsspec's option `tls` selects this with the name of a protocol."""

    def getresp(self) -> str:
        if self.sock is not None and not isinstance(self.sock, ssl.SSLSocket):
            self.sock = self.context.wrap_socket(self.sock, server_hostname=self.host)
            self.file = self.sock.makefile("r", encoding=self.encoding)
        return super().getresp()


def _define_ftp(ca_pem: bytes | None) -> Any:
    try:
        context = ssl.create_default_context(cadata=ca_pem.decode("ascii") if ca_pem else None)
    except (ssl.SSLError, ValueError):
        raise NotVerified(
            f"{CA_FILE} of the store's Secret is not a certificate in PEM; replace it"
        ) from None

    class VerifiedFtp(ftp.FTPFileSystem, Connected):  # type: ignore[misc]  # it has no types
        def _connect(self) -> None:
            connection_class = _ImplicitTls if isinstance(self.tls, str) else _ExplicitTls
            self.ftp = connection_class(context=context, timeout=self.timeout, encoding=self.encoding)
            with contextlib.ExitStack() as on_failure:
                on_failure.callback(self.ftp.close)
                try:
                    self.ftp.connect(self.host, self.port)
                    self.ftp.login(*self.cred)
                except ssl.SSLCertVerificationError as error:
                    raise NotVerified(
                        f"the server's certificate is not trusted ({error.verify_message}); use a host name "
                        f"that it is valid for, and add its CA to the store's Secret as {CA_FILE}"
                    ) from None
                self.ftp.prot_p()
                self.disconnect = on_failure.pop_all().close

    return VerifiedFtp


def _read_known_hosts(content: bytes | None) -> tuple[list[str], set[str]]:
    """Return the lines with a usable key, and the revoked keys in base64. content: None for the user's file.

    paramiko rejects the whole file for one line with a marker or a damaged key. It cannot check a host's
    certificate, so a line for a CA has no effect.
    """
    import paramiko

    with contextlib.suppress(OSError):
        content = pathlib.Path("~/.ssh/known_hosts").expanduser().read_bytes() if content is None else content
    entries = [line.split() for line in (content or b"").decode("utf-8-sig", "replace").splitlines()]
    revoked = {fields[3] for fields in entries if fields[:1] == ["@revoked"] and fields[3:]}
    lines = []
    for fields in entries:
        if fields[2:] and not fields[0].startswith(("@", "#")) and fields[2] not in revoked:
            with contextlib.suppress(paramiko.hostkeys.InvalidHostKey, paramiko.SSHException, ValueError):
                paramiko.hostkeys.HostKeyEntry.from_line(line := " ".join(fields[:3]))
                lines.append(line)
    return lines, revoked


def _define_sftp(known_hosts: bytes | None, *, verifies: bool) -> Any:
    import paramiko  # only users of SFTP install it
    from fsspec.implementations import sftp

    known_lines, revoked = _read_known_hosts(known_hosts)

    class UnknownKeys(paramiko.MissingHostKeyPolicy):  # type: ignore[misc]  # it has no types
        def missing_host_key(self, _client: object, _host: str, key: Any) -> None:
            if key.get_base64() in revoked:
                raise NotVerified(
                    f"the server's host key is marked @revoked in {KNOWN_HOSTS}; ask its administrator for "
                    "a new key, and add that"
                )
            if verifies:
                raise NotVerified(
                    f"the server's host key is not known; add it to the store's Secret as {KNOWN_HOSTS}, or "
                    'on your own machine to ~/.ssh/known_hosts, or set "host_key_policy": "auto_add" in '
                    "options.json to skip this"
                )

    class VerifiedSftp(sftp.SFTPFileSystem, Connected):  # type: ignore[misc]  # it has no types
        def _connect(self) -> None:
            self.client = paramiko.SSHClient()
            self.client.set_missing_host_key_policy(UnknownKeys())
            if verifies:
                with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file:  # paramiko reads only files
                    print(*known_lines, sep="\n", file=file, flush=True)
                    self.client.load_system_host_keys(file.name)
            with contextlib.ExitStack() as on_failure:
                on_failure.callback(self.client.close)
                try:
                    self.client.connect(self.host, **self.ssh_kwargs)
                except paramiko.BadHostKeyException:
                    raise NotVerified(
                        f"the server's host key differs from the one in {KNOWN_HOSTS}; find out why, and "
                        "replace that entry only if the server's administrator has changed the key"
                    ) from None
                self.ftp = self.client.open_sftp()
                self.disconnect = on_failure.pop_all().close

    return VerifiedSftp
