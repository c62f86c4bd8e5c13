"""Lists and reads the objects of a bucket.

Errors of the storage or of the library may quote keys. So each error leaves this module as a sentence that
this module wrote.
"""

from __future__ import annotations

import contextlib
import dataclasses
import datetime as dt
import pathlib
import urllib.parse
from collections.abc import Iterator, Sequence
from typing import Any

from federation.models import object_stores
from federation.system import strict_paths
from federation.wire.network import proxies

PIECE_BYTES = 8 * 1024 * 1024
"""The most bytes per request, so that fetching a large object needs no request that lasts for hours."""
PATIENCE_SECONDS = 30.0
"""How long one request is retried. After that the agent retries the whole fetch and reports the error
meanwhile.
"""
CONNECT_SECONDS = 10.0
MAXIMUM_OBJECTS = 500_000
"""Object names are held in memory. Larger datasets should use archives."""
MAXIMUM_NAME_BYTES = 255
"""The limit for one part of a path on common file systems."""


class NotFetched(Exception):
    """The objects were not fetched. `reason` is one CamelCase word, and the text is a sentence for users."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason


@dataclasses.dataclass(frozen=True, slots=True)
class BucketLocation:
    """Where the objects are. `secret` is a directory with a Secret's files; None for a public bucket."""

    url: str
    endpoint: str
    region: str
    secret: pathlib.Path | None = None
    proxy: str = dataclasses.field(default="", repr=False)

    @property
    def bucket(self) -> str:
        return urllib.parse.urlsplit(self.url).netloc

    @property
    def prefix(self) -> str:
        return self.url.removeprefix(f"s3://{self.bucket}").strip("/")


@dataclasses.dataclass(frozen=True, slots=True)
class Object:
    """One listed object: its key, the name of its file, its size and its ETag."""

    key: str
    file: str
    size: int
    tag: str


class Bucket:
    """The objects below one prefix. Every method raises NotFetched."""

    def __init__(self, place: BucketLocation) -> None:
        """Read the Secret."""
        import obstore.store  # an optional dependency: hanse[s3]

        self._place = place
        with self._translated():
            keys = {} if place.secret is None else _keys(place.secret)
            keys[object_stores.REGIONS[0]] = place.region
            opened = object_stores.options(keys, place.endpoint, PATIENCE_SECONDS)
            opened["client_options"] |= {
                "timeout": dt.timedelta(seconds=object_stores.REQUEST_SECONDS),
                "connect_timeout": dt.timedelta(seconds=CONNECT_SECONDS),
                **({"proxy_url": place.proxy} if place.proxy else {}),
            }
            self._store: Any = obstore.store.S3Store(place.bucket, **opened)

    def objects(self) -> list[Object]:
        """Return the objects, ordered by key."""
        with self._translated():
            listing = self._below() or self._itself()
        if not listing:
            raise NotFetched(
                "NothingThere",
                "there is no object below it; correct spec.volume.s3.url, or put the data there",
            )
        _check_names(listing)
        return sorted(listing, key=lambda item: item.key)

    def pieces(self, item: Object) -> Iterator[bytes]:
        """Yield an object's bytes. Raises an error if it changed since it was listed."""
        for start in range(0, item.size, PIECE_BYTES):
            end = min(start + PIECE_BYTES, item.size)
            with self._translated():
                piece = object_stores.read_range(self._store, item.key, start, end, item.tag)
            yield piece

    def _below(self) -> list[Object]:
        import obstore

        prefix = self._place.prefix
        objects: list[Object] = []
        empty: list[Object] = []
        listed_count = 0
        for page in obstore.list(self._store, prefix or None):
            for entry in page:
                below = entry["path"].removeprefix(prefix).lstrip("/")
                if entry["size"] == 0 and not below:
                    continue
                listed = Object(entry["path"], _file_name(below), entry["size"], entry["e_tag"] or "")
                (objects if entry["size"] else empty).append(listed)
            listed_count += len(page)
            if listed_count > MAXIMUM_OBJECTS:
                raise NotFetched(
                    "TooManyObjects",
                    f"there are more than {MAXIMUM_OBJECTS} objects; put them into archives, or name "
                    "fewer by the prefix",
                )
        return objects + [item for item in empty if not self._is_folder(item)]

    def _is_folder(self, empty: Object) -> bool:
        """Whether an empty object only marks a folder.

        Some tools create such objects. Their keys end with a slash, which the library removes from listed
        keys. So no object has the listed key.
        """
        import obstore

        try:
            obstore.head(self._store, empty.key)
        except FileNotFoundError:
            return True
        return False

    def _itself(self) -> list[Object]:
        """Return the object whose whole key is the prefix, if there is one."""
        import obstore

        prefix = self._place.prefix
        if not prefix:
            return []
        try:
            metadata = obstore.head(self._store, prefix)
        except FileNotFoundError:
            return []
        return [
            Object(
                metadata["path"],
                _file_name(prefix.rpartition("/")[2]),
                metadata["size"],
                metadata["e_tag"] or "",
            )
        ]

    @contextlib.contextmanager
    def _translated(self) -> Iterator[None]:
        """Replace errors of the storage or the library with a sentence, because their text may quote keys."""
        from obstore import exceptions

        try:
            yield
        except object_stores.Incomplete as error:
            raise NotFetched("SecretIncomplete", f"{error}; correct {object_stores.DATA.secret}") from None
        except (exceptions.PreconditionError, object_stores.WrongLength, FileNotFoundError) as error:
            if "NoSuchBucket" not in str(error):
                raise _changed() from None
            raise self._refused(str(error)) from None
        except exceptions.InvalidPathError:
            raise NotFetched(
                "NameNotUsable",
                "the name of an object has two slashes in a row, or . or .. as a part; rename it, or leave "
                "it out by the prefix",
            ) from None
        except exceptions.BaseError as error:
            raise self._refused(str(error)) from None

    def _refused(self, error_text: str) -> NotFetched:
        place = self._place
        if place.proxy and any(sign in error_text for sign in ("407 Proxy", "ProxyAuthRequired")):
            return NotFetched("StorageRefused", proxies.login_refusal(place.proxy))
        if "TunnelUnsuccessful" in error_text:  # the library reports a 407 of HTTP/1.0 like any other status
            return NotFetched(
                "StorageRefused",
                f"the proxy {proxies.without_login(place.proxy)} does not connect to {place.endpoint}; "
                "check its user and password, and ask its administrator to allow this address",
            )
        if place.secret is None and "403 Forbidden" in error_text:
            return NotFetched(
                "StorageRefused",
                f"{place.endpoint} does not let everyone read bucket {place.bucket}; put "
                f"{object_stores.KEY_ID} and {object_stores.KEY} into a Secret, and name it in "
                "spec.volume.s3.secretName",
            )
        sentence = object_stores.sentence(error_text, place.bucket, place.endpoint, object_stores.DATA)
        return NotFetched("StorageRefused", sentence)


def _keys(directory: pathlib.Path) -> dict[str, str]:
    files = {name: directory / name for name in object_stores.KNOWN}
    keys = object_stores.texts(
        {name: file.read_bytes() for name, file in files.items() if strict_paths.is_file(file)}
    )
    # The endpoint from the owner's manifest is used, because the pod's NetworkPolicy allows only that.
    return {
        name: text
        for name, text in keys.items()
        if name not in (object_stores.ENDPOINT, object_stores.S3_ENDPOINT, *object_stores.REGIONS)
    }


def _file_name(below: str) -> str:
    parts = below.split("/")
    if any(
        part in ("", ".", "..") or "\0" in part or len(part.encode()) > MAXIMUM_NAME_BYTES for part in parts
    ):
        raise NotFetched(
            "NameNotUsable",
            f"the name of object {below[:100]!r} cannot be a file's; rename it, or leave it out by "
            "the prefix",
        )
    return below


def _check_names(objects: Sequence[Object]) -> None:
    directories = {
        file[:at]
        for file in (item.file for item in objects)
        for at, letter in enumerate(file)
        if letter == "/"
    }
    for item in objects:
        if item.file in directories:
            raise NotFetched(
                "NameNotUsable",
                f"object {item.file[:100]!r} has others below it, and a file cannot be a directory; "
                "rename it",
            )


def _changed() -> NotFetched:
    return NotFetched("ObjectsChanged", "the objects changed while they were being fetched")
