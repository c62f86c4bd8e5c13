"""Opens FTP and SFTP stores so that a password or a model goes only to a server that has proved its identity.

fsspec's own classes verify nothing: FTP has no TLS by default and accepts any certificate with it, and SFTP
never loads known host keys. The subclasses here replace only how they connect.
"""

from __future__ import annotations

import contextlib
import ftplib
import pathlib
import ssl
import tempfile
from collections.abc import Mapping
from typing import Any

from fsspec.implementations import ftp

CA_FILE, KNOWN_HOSTS = "ca.crt", "known_hosts"
"""The keys in a store's Secret."""

_SSH_SCHEMES = ("sftp", "ssh")
_ACCEPTING_POLICIES = ("auto_add", "warning")


class NotVerified(Exception):
    """The server has not proved its identity. The text has the next step, and no credentials."""


def open_filesystem(
    url: str, options: Mapping[str, Any], files: Mapping[str, bytes]
) -> tuple[Any, str] | None:
    """Connect to a store, and return its file system and the URL's path in it.

    Args:
        url: Of the store, with a scheme in lower case.
        options: The arguments of fsspec's class.
        files: The keys and values of the store's Secret.

    Returns:
        None for another kind of store, or if the options turn the verification off.

    Raises: NotVerified, ImportError, and whatever fsspec's class raises.
    """
    scheme = url.partition("://")[0]
    if scheme == "ftp" and options.get("tls") is not False:
        store_class, options = _define_ftp(files.get(CA_FILE)), {**options, "tls": options.get("tls") or True}
    elif scheme in _SSH_SCHEMES and options.get("host_key_policy") not in _ACCEPTING_POLICIES:
        store_class = _define_sftp(files.get(KNOWN_HOSTS))
        options = {name: value for name, value in options.items() if name != "host_key_policy"}
    else:
        return None
    arguments = {**store_class._get_kwargs_from_urls(url), **options}
    return store_class(skip_instance_cache=True, **arguments), store_class._strip_protocol(url)


class _ExplicitTls(ftplib.FTP_TLS):
    def auth(self) -> str:
        try:
            return super().auth()
        except ftplib.error_perm:
            raise NotVerified(
                'the server offers no TLS; enable FTPS there, or set "tls": false in options.json of the '
                "store's Secret to send the password and the models unencrypted"
            ) from None


class _ImplicitTls(ftplib.FTP_TLS):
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

    class VerifiedFtp(ftp.FTPFileSystem):  # type: ignore[misc]  # it has no types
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
                on_failure.pop_all()

    return VerifiedFtp


def _define_sftp(known_hosts: bytes | None) -> Any:
    import paramiko  # only users of SFTP install it
    from fsspec.implementations import sftp

    refusal = (
        f"the server's host key is not known; add it to the store's Secret as {KNOWN_HOSTS}, or on your own "
        'machine to ~/.ssh/known_hosts, or set "host_key_policy": "auto_add" in options.json to skip this'
    )

    class Refusing(paramiko.MissingHostKeyPolicy):  # type: ignore[misc]  # it has no types
        def missing_host_key(self, *_: object) -> None:
            raise NotVerified(refusal)

    class VerifiedSftp(sftp.SFTPFileSystem):  # type: ignore[misc]  # it has no types
        def _connect(self) -> None:
            self.client = paramiko.SSHClient()
            self.client.set_missing_host_key_policy(Refusing())
            if known_hosts is None:
                self.client.load_system_host_keys()
            else:
                with tempfile.TemporaryDirectory() as directory:  # paramiko reads only files
                    file = pathlib.Path(directory, KNOWN_HOSTS)
                    file.write_bytes(known_hosts)
                    self.client.load_system_host_keys(str(file))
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
                on_failure.pop_all()

    return VerifiedSftp
