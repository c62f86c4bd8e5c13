"""Connects through an HTTP proxy.

The proxy opens a tunnel (`CONNECT`, RFC 9110 section 9.3.6), through which TLS runs from end to end.
"""

from __future__ import annotations

import socket
import time

from federation.wire.network import addresses, proxies

MAXIMUM_ANSWER_BYTES = 16 * 1024


class TunnelRefused(OSError):
    """The proxy did not open the tunnel. The text has its response."""


def connect(address: str, timeout_seconds: float, proxy: str = "", buffer_bytes: int = 0) -> socket.socket:
    """Return a connection to host:port, through the proxy if there is one. Blocks.

    buffer_bytes: the size of its receive buffer; 0 to leave that to the system.
    Raises: OSError.
    """
    if not proxy:
        return _open(addresses.split(address), timeout_seconds, buffer_bytes)
    connection = _open(proxies.place(proxy), timeout_seconds, buffer_bytes)
    try:
        connection.sendall(_request(address, proxy))
        answer, deadline = b"", time.monotonic() + timeout_seconds
        # read single bytes, because the following ones belong to the tunnel
        while not answer.endswith(b"\r\n\r\n"):
            if time.monotonic() > deadline:
                raise TimeoutError("the proxy's answer did not end in time")
            byte = connection.recv(1)
            if not byte or len(answer) > MAXIMUM_ANSWER_BYTES:
                break
            answer += byte
        _check(answer, address, proxy)
    except BaseException:
        connection.close()
        raise
    return connection


def _open(place: tuple[str, int], timeout_seconds: float, buffer_bytes: int) -> socket.socket:
    if not buffer_bytes:
        return socket.create_connection(place, timeout_seconds)
    failure = OSError(f"{place[0]} has no address")
    for family, kind, protocol, _, peer in socket.getaddrinfo(*place, type=socket.SOCK_STREAM):
        try:
            with socket.socket(family, kind, protocol) as connection:
                # Only a size that is set before connecting limits the first window.
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, buffer_bytes)
                connection.settimeout(timeout_seconds)
                connection.connect(peer)
                return connection.dup()
        except OSError as error:
            failure = error
    raise failure


def _request(address: str, proxy: str) -> bytes:
    lines = [f"CONNECT {address} HTTP/1.1", f"Host: {address}"]
    if authorization := proxies.authorization_of(proxy):
        lines.append(f"Proxy-Authorization: {authorization}")
    return ("\r\n".join(lines) + "\r\n\r\n").encode()


def _check(answer: bytes, address: str, proxy: str) -> None:
    status = answer.partition(b"\r\n")[0].decode(errors="replace")
    words = status.split(maxsplit=2)
    if len(words) > 1 and words[1].startswith("2"):
        return
    if words[1:2] == ["407"]:
        raise TunnelRefused(proxies.login_refusal(proxy))
    raise TunnelRefused(
        f"the proxy {addresses.join(*proxies.place(proxy))} does not connect to {address} "
        f"({status or 'no answer'}); ask its administrator to allow this address"
    )
