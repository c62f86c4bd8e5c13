"""Downloads a file of an official release and verifies its checksum.

An unreachable host must cost only seconds and one line of output, because building the program is the
alternative.
"""

from __future__ import annotations

import hashlib
import http.client
import shutil
import tarfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from hanse.simulation.lab.releases import Download

TIMEOUT_SECONDS = 5.0
"""Time limit for connecting and for each read. Official hosts respond in a tenth of it."""
MAXIMUM_BYTES = 512 * 2**20
"""The largest program has about 100 MB."""
START_SECONDS = 30.0
SLOWEST_BYTES_PER_SECOND = 20_000
"""After START_SECONDS, a download must keep this average speed."""
_CHECKSUM_BYTES = 64 * 1024
_CHUNK_BYTES = 1 << 20


class DownloadFailed(Exception):
    """The file is not available or has a wrong checksum. The text says which file and why, without a full
    stop.

    unreachable: the host did not respond, so other files from it need not be tried.
    """

    def __init__(self, text: str, *, unreachable: bool = False) -> None:
        super().__init__(text)
        self.unreachable = unreachable


def host(download: Download) -> str:
    return urllib.parse.urlsplit(download.url).hostname or download.url


def fetch(download: Download, path: Path) -> None:
    """Write the program of this download to `path`.

    Raises: DownloadFailed; then the caller must delete `path`, which may be incomplete.
    """
    archive = path.with_name(path.name + ".archive") if download.member else path
    try:
        want = download.pinned or _published(download)
        digest = hashlib.new(want.partition(":")[0])
        with archive.open("wb") as file:
            for chunk in _chunks(download.url, MAXIMUM_BYTES):
                digest.update(chunk)
                file.write(chunk)
        checksum = f"{digest.name}:{digest.hexdigest()}"
        if checksum != want:
            raise DownloadFailed(f"{download.url} has the wrong checksum: want {want}, got {checksum}")
        if download.member:
            extract(archive, download.member, path)
    except (OSError, http.client.HTTPException) as error:
        raise DownloadFailed(f"{download.url} broke off: {error}") from error
    finally:
        if download.member:
            archive.unlink(missing_ok=True)


def extract(archive: Path, member: str, path: Path) -> None:
    """Write one file of a tar archive to `path`.

    Raises: DownloadFailed if the archive does not contain the file.
    """
    try:
        with tarfile.open(archive) as tar:
            content = tar.extractfile(member)
            if content is None:
                raise KeyError(member)
            with path.open("wb") as file:
                shutil.copyfileobj(content, file, _CHUNK_BYTES)
    except (KeyError, tarfile.TarError) as error:
        raise DownloadFailed(f"{archive.name} holds no {member}") from error


def parse_checksum(text: str) -> str:
    """Return the SHA-256 or SHA-512 at the start of a published checksum file, as `sha256:…`.

    Raises: DownloadFailed if the text does not start with one.
    """
    word = text.split(maxsplit=1)[0].lower() if text.split() else ""
    kind = {64: "sha256", 128: "sha512"}.get(len(word))
    if kind is None or set(word) - set("0123456789abcdef"):
        raise DownloadFailed("the published checksum is not a checksum")
    return f"{kind}:{word}"


def _published(download: Download) -> str:
    if not download.published:
        raise DownloadFailed(f"no checksum is known for {download.url}")
    content = b"".join(_chunks(download.url + download.published, _CHECKSUM_BYTES))
    return parse_checksum(content.decode("ascii", errors="replace"))


def _chunks(url: str, maximum_bytes: int) -> Iterator[bytes]:
    started, received_bytes = time.monotonic(), 0
    with _open(url) as answer:
        while chunk := answer.read1(_CHUNK_BYTES):  # `read` waits for a full chunk, however long it takes
            received_bytes += len(chunk)
            if received_bytes > maximum_bytes:
                raise DownloadFailed(f"{url} has more than {maximum_bytes} bytes")
            if time.monotonic() - started > START_SECONDS + received_bytes / SLOWEST_BYTES_PER_SECOND:
                raise DownloadFailed(f"{url} arrives too slowly", unreachable=True)
            yield chunk


def _open(url: str) -> http.client.HTTPResponse:
    assert url.startswith(("https://", "http://127.0.0.1:"))
    try:
        answer: http.client.HTTPResponse = urllib.request.urlopen(url, timeout=TIMEOUT_SECONDS)  # noqa: S310 - asserted above
    except urllib.error.HTTPError as error:
        error.close()
        raise DownloadFailed(f"{url} answers {error.code} {error.reason}") from error
    except OSError as error:
        where = urllib.parse.urlsplit(url).hostname
        raise DownloadFailed(f"{where} cannot be reached", unreachable=True) from error
    return answer
