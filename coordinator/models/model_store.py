"""The model store: one directory for each saved round of a training.

A store is a URL that fsspec supports: ``file:///...``, ``s3://`` through obstore, and others whose packages
are installed. ``federation/api/fields/model_urls.py`` lists the unsupported ones. Below the URL,
``NAMESPACE/NAME/ROUND/`` has the files of one model: ``model.safetensors``, its card, ``card.json``, and the
packed app, ``app.fab``. A round counts as saved once its card exists.
"""

import collections
import concurrent.futures
import contextlib
import dataclasses
import datetime as dt
import functools
import json
import os
import pathlib
import re
import secrets
import shutil
import threading
import urllib.parse
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import IO, Any, TypeVar

import fsspec
import fsspec.core

from coordinator.models import model_versions, verified_stores
from federation.api.fields import model_urls
from federation.models import cards, object_stores, stored_models
from federation.system import durable, operating_system

CARD = stored_models.CARD
MODEL = stored_models.MODEL
COPY_CHUNK_BYTES = 4 * 1024 * 1024

OPTIONS = "options.json"
"""The key in a Secret with the arguments of the store's fsspec class, for stores other than S3."""
CHECK_SECONDS = 20.0
"""How long the check before the first round waits for a store."""
OTHERS_CHECK_SECONDS = 90.0
"""The same for stores that are neither S3 nor local. Some of their classes have no time limit."""
SLOWEST_BYTES_PER_SECOND = 250_000
"""If a transfer to one of these stores is slower, it counts as failed."""

_PACKAGES = {"s3": "obstore", "smb": "smbprotocol"}
"""Schemes whose package has another name than the imported module."""
_FILE = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}\Z")

_Result = TypeVar("_Result")


class BlobError(Exception):
    """The model store failed."""


class InvalidStoreError(BlobError):
    """The store's URL cannot be used on this machine."""

    def __init__(self, url: str, why: str) -> None:
        """Store the URL and what is wrong with it."""
        super().__init__(f"model store {model_urls.bare(url)}: {why}")
        self.url = url


class PackageMissing(InvalidStoreError):
    """The store's scheme needs a package that is not installed."""

    def __init__(self, url: str, package: str) -> None:
        why = f"{package} is not installed where this runs; use an image that has it, or another store"
        super().__init__(url, why)
        self.package = package


class StoreFailed(BlobError):
    """The store rejected a request or failed. The text has the cause but no credentials."""

    def __init__(self, url: str, why: str) -> None:
        super().__init__(f"model store {url}: {why}")
        self.url = url


@dataclasses.dataclass(frozen=True)
class Key:
    """The credentials of a store.

    files: a Secret's keys and values.
    endpoint: the URL of an S3-compatible store, if it is not Amazon's.
    of_user: without files, use the credentials in this process's environment or of this machine. On a cluster
        these belong to the node, or to another tool of the ServerApp.
    """

    files: Mapping[str, bytes] = dataclasses.field(default_factory=dict, repr=False)
    endpoint: str = ""
    of_user: bool = False


NO_KEY = Key()


def key_from(directory: pathlib.Path, endpoint: str = "") -> Key:
    """Read a mounted Secret. Raises: OSError."""
    files = (file for file in sorted(directory.iterdir()) if not file.name.startswith("."))
    return Key({file.name: file.read_bytes() for file in files if file.is_file()}, endpoint)


def training_url(store_url: str, namespace: str, name: str) -> str:
    return f"{store_url.rstrip('/')}/{namespace}/{name}"


def add(url: str, card: bytes, files: Mapping[str, bytes | pathlib.Path], key: Key = NO_KEY) -> str:
    """Store a model below ``training_url``, unless it is there. Return its name, such as `7` or `7-2`.

    Raises: as `save`.
    """
    fields = cards.parse(card)
    versions = _patiently(url, functools.partial(_versions, url, key))
    if (same := model_versions.find_same(versions, fields)) is not None:
        return same.name
    name, fields = model_versions.place(versions, fields)
    save(f"{url}/{name}", {**files, CARD: cards.to_json(fields)}, key)
    return name


def save(url: str, files: Mapping[str, bytes | pathlib.Path], key: Key = NO_KEY) -> str:
    """Write the files of one model atomically for readers, and return the URL.

    On a local file system they are written beside the target, synced and renamed. Elsewhere the card is
    written last, because only rounds with a card count. A stored model is never replaced.

    Args:
        url: a directory below ``training_url``, whose name `add` chooses.
        files: by plain file name; ``card.json`` must be one of them. A path is copied in chunks.

    Raises:
        InvalidStoreError: the URL cannot be used.
        BlobError: a file name is not plain, the card is missing, or the URL has a model.
        StoreFailed: a remote store rejected the files.
        OSError: the disk is full or cannot be written, or a file cannot be read.
    """
    for name in files:
        if not _FILE.match(name):
            raise BlobError(f"{name!r} is not a plain file name")
    if CARD not in files:
        raise BlobError(f"a model needs its {CARD}")
    put = functools.partial(_put, url, files, key)
    if _has_patience(url):
        put()
    else:
        size = sum(
            len(content) if isinstance(content, bytes) else content.stat().st_size
            for content in files.values()
        )
        _within(OTHERS_CHECK_SECONDS + size / SLOWEST_BYTES_PER_SECOND, url, put)
    return url


def _put(url: str, files: Mapping[str, bytes | pathlib.Path], key: Key) -> None:
    with _closing(_open(url, key)) as (filesystem, path):
        with _translated(url, key):
            if filesystem.exists(f"{path}/{CARD}"):
                raise BlobError(f"{url} has a model already, and a stored model is never replaced")
            if filesystem.exists(path):  # an upload or a deletion was interrupted
                filesystem.rm(path, recursive=True)
        if _is_local(filesystem):
            _save_local(pathlib.Path(path), files)
        else:
            _upload(filesystem, path, url, files, key)


def _card_last(names: Iterable[str]) -> list[str]:
    return sorted(names, key=lambda name: (name == CARD, name))


def _upload(
    filesystem: Any, path: str, url: str, files: Mapping[str, bytes | pathlib.Path], key: Key
) -> None:
    with _translated(url, key):
        filesystem.makedirs(path, exist_ok=True)  # does nothing for a bucket, which has no directories
    for name in _card_last(files):
        content = files[name]
        with contextlib.ExitStack() as stack:
            source = stack.enter_context(content.open("rb")) if isinstance(content, pathlib.Path) else None
            stack.enter_context(_translated(url, key))
            target = stack.enter_context(filesystem.open(f"{path}/{name}", "wb"))
            _copy(source or content, target)


def check(url: str, key: Key = NO_KEY) -> None:
    """Check, as far as possible, that a training's models (``training_url``) can be stored.

    For a local directory, only its nearest existing parent is checked for write permission. Elsewhere an
    object is written, listed and deleted again; directories that were created for it stay.

    Raises: InvalidStoreError, StoreFailed.
    """
    _patiently(url, functools.partial(_check, url, key))


def _patiently(url: str, work: Callable[[], _Result]) -> _Result:
    """Run `work` with the time limit of a check. Raises: StoreFailed, and the errors of `work`."""
    return work() if _has_patience(url) else _within(OTHERS_CHECK_SECONDS, url, work)


def _has_patience(url: str) -> bool:
    """Whether each request to the store has a time limit."""
    return url.startswith(("file://", "s3://"))


def _check(url: str, key: Key) -> None:
    with _closing(_open(url, key, CHECK_SECONDS)) as (filesystem, path):
        if _is_local(filesystem):
            above = next(
                place for place in (pathlib.Path(path), *pathlib.Path(path).parents) if place.exists()
            )
            if not above.is_dir() or not os.access(above, os.W_OK | os.X_OK):
                raise StoreFailed(url, f"{above} may not be written to; change its owner or its permissions")
            return
        probe = f"{path}/.probe-{secrets.token_hex(4)}"
        with _translated(url, key):
            filesystem.makedirs(path, exist_ok=True)
            filesystem.pipe_file(probe, b"Hanse looks whether it may write here.")
            filesystem.ls(path, detail=False)
            filesystem.rm_file(probe)


_left_alone: dict[str, threading.Thread] = {}
"""The last thread that was left running because a store did not answer, by URL."""


def _within(seconds: float, url: str, work: Callable[[], _Result]) -> _Result:
    """Run `work` in a thread, and leave it running if it takes too long. Raises: StoreFailed, and the errors
    of `work`.

    While such a thread is running, no other is started for the same store.
    """
    why = f"no answer within {seconds:.0f} s; check its address, and that the network lets it through"
    if (before := _left_alone.get(url)) is not None:
        before.join(seconds)
        if before.is_alive():
            raise StoreFailed(url, why)
    done: concurrent.futures.Future[_Result] = concurrent.futures.Future()

    def run() -> None:
        try:
            done.set_result(work())
        except Exception as error:
            done.set_exception(error)

    thread = _left_alone[url] = threading.Thread(target=run, name="model-store", daemon=True)
    thread.start()
    try:
        return done.result(seconds)
    except TimeoutError:
        raise StoreFailed(url, why) from None


def list_rounds(url: str, key: Key = NO_KEY) -> list[int]:
    """Return the saved rounds of a training (``training_url``), oldest first.

    Raises: InvalidStoreError, StoreFailed.
    """
    return [version.round for version in model_versions.oldest_first(_versions(url, key))]


def _versions(url: str, key: Key) -> list[model_versions.Version]:
    """Return the models below ``training_url`` that have a card."""
    with _closing(_open(url, key)) as (filesystem, path):
        versions = []
        with _translated(url, key):
            for entry in filesystem.ls(path, detail=False) if filesystem.isdir(path) else ():
                match = model_versions.NAME.match(pathlib.PurePosixPath(entry).name)
                if match is None or not filesystem.exists(file := f"{path}/{match[0]}/{CARD}"):
                    continue
                stored_at = _stored_at(filesystem, url, file, filesystem.info(file))
                card = _parse_card(filesystem.cat_file(file))
                versions.append(model_versions.Version(int(match[1]), int(match[2] or 1), card, stored_at))
        return versions


def _parse_card(text: bytes) -> cards.Card:
    """Return the fields of a card; none if it is damaged."""
    try:
        return cards.parse(text)
    except ValueError:
        return {}


def list_models(url: str, key: Key = NO_KEY) -> list[dict[str, Any]]:
    """Return the models of all trainings below the URL of a namespace.

    Each has `training`, `version`, `bytes`, and `storedAt` in Unix seconds, which is 0 if the store has no
    times. Raises: InvalidStoreError, StoreFailed.
    """
    return _patiently(url, functools.partial(_list_models, url, key))


def _list_models(url: str, key: Key) -> list[dict[str, Any]]:
    with _closing(_open(url, key, CHECK_SECONDS)) as (filesystem, path):
        with _translated(url, key):
            files = filesystem.find(path, detail=True) if filesystem.isdir(path) else {}
        sizes: collections.Counter[tuple[str, ...]] = collections.Counter()
        stored_at = {}
        for name, details in files.items():
            parts = tuple(name.lstrip("/").removeprefix(path.lstrip("/")).strip("/").split("/"))
            sizes[parts[:2]] += int(details.get("size") or 0)
            if parts[2:] == (CARD,) and model_versions.NAME.match(parts[1]):
                with _translated(url, key):
                    stored_at[parts[:2]] = _stored_at(filesystem, url, name, details)
        return [
            {"training": model[0], "version": model[1], "bytes": sizes[model], "storedAt": moment}
            for model, moment in sorted(stored_at.items())
        ]


def _stored_at(filesystem: Any, url: str, file: str, details: Mapping[str, Any]) -> float:
    """Return a file's time in Unix seconds; 0 if the store has none. Fsspec's classes name it differently."""
    if url.startswith("s3://"):
        return float(filesystem.modified_at(file))
    for name in ("mtime", "LastModified"):
        if isinstance(moment := details.get(name), dt.datetime):
            return moment.timestamp()
        if isinstance(moment, int | float):
            return float(moment)
    return 0.0


def delete(url: str, key: Key = NO_KEY) -> None:
    """Delete one saved model, its card first. Raises: InvalidStoreError, StoreFailed, OSError."""
    with _closing(_open(url, key)) as (filesystem, path), _translated(url, key):
        filesystem.rm_file(f"{path}/{CARD}")
        filesystem.rm(path, recursive=True)


def read(url: str, name: str, key: Key = NO_KEY) -> bytes:
    """Return the content of one file of a saved model.

    Raises: InvalidStoreError, StoreFailed, FileNotFoundError, OSError.
    """
    with _closing(_open(url, key)) as (filesystem, path), _translated(url, key):
        data: bytes = filesystem.cat_file(f"{path}/{name}")
        return data


def fetch(url: str, name: str, to: pathlib.Path, key: Key = NO_KEY) -> None:
    """Copy one file of a saved model to this disk, in chunks.

    Raises: InvalidStoreError, StoreFailed, FileNotFoundError, OSError.
    """
    with _closing(_patiently(url, functools.partial(_open, url, key, CHECK_SECONDS))) as (filesystem, path):
        file = f"{path}/{name}"
        with to.open("wb") as sink, _translated(url, key):
            size = int(_patiently(url, functools.partial(filesystem.info, file))["size"])
            if size > (free := shutil.disk_usage(to).free):
                raise StoreFailed(url, f"{name} has {size} bytes, but only {free} are free here; make room")
            read_range = filesystem.read_range if url.startswith("s3://") else filesystem.cat_file
            for start in range(0, size, COPY_CHUNK_BYTES):
                end = min(start + COPY_CHUNK_BYTES, size)
                sink.write(_patiently(url, functools.partial(read_range, file, start=start, end=end)))


def prune(
    url: str, keep_rounds: int, key: Key = NO_KEY, *, latest: int | None = None, in_use: Collection[str]
) -> list[int]:
    """Delete the models below ``training_url`` that `model_versions.surplus` names. Return their rounds.

    latest: models of higher rounds stay, and do not count.
    in_use: the names of directories that stay as well, such as `20-2`.

    Raises: InvalidStoreError, StoreFailed, OSError.
    """
    return _patiently(url, functools.partial(_prune, url, keep_rounds, key, latest, in_use))


def _prune(url: str, keep_rounds: int, key: Key, latest: int | None, in_use: Collection[str]) -> list[int]:
    surplus = model_versions.surplus(_versions(url, key), keep_rounds, in_use, latest)
    for version in surplus:
        delete(f"{url}/{version.name}", key)
    return [version.round for version in surplus]


@contextlib.contextmanager
def _closing(opened: tuple[Any, str]) -> Iterator[tuple[Any, str]]:
    """Yield the result of `_open`, and then close its connection."""
    try:
        yield opened
    finally:
        if isinstance(opened[0], verified_stores.Connected):
            opened[0].disconnect()


def _open(url: str, key: Key, patience_seconds: float = object_stores.PATIENCE_SECONDS) -> tuple[Any, str]:
    scheme = _scheme(url)
    try:
        if scheme == "s3":
            return _open_bucket(url, key, patience_seconds)
        _find_class(url, scheme)
        # Create a new instance each time, because an old connection may be dead by the next round.
        options = _options(key)
        verified = verified_stores.open_filesystem(url, options, key.files)
        filesystem, path = verified or fsspec.core.url_to_fs(url, skip_instance_cache=True, **options)
    except BlobError:
        raise
    except verified_stores.NotVerified as error:
        raise StoreFailed(url, str(error)) from None
    except object_stores.Incomplete as error:
        raise InvalidStoreError(url, _of_the_secret(str(error))) from error
    except ImportError as error:
        raise PackageMissing(url, _package(scheme, error)) from error
    except (TypeError, ValueError) as error:
        if key.files:  # the library's text may quote the credentials
            why = f"{OPTIONS} of the Secret is not what fsspec's class for {scheme}:// takes"
            raise InvalidStoreError(url, why) from None
        raise InvalidStoreError(url, str(error)) from error
    except Exception as error:  # some classes connect at once, with different errors
        raise _failure(url, key, error) from None
    return filesystem, str(path).rstrip("/")


def _scheme(url: str) -> str:
    """Return the scheme of a store's URL. Raises: InvalidStoreError."""
    if refused := model_urls.refusal(url):
        raise InvalidStoreError(url, refused)
    try:
        parts = urllib.parse.urlsplit(url)
    except ValueError as error:
        raise InvalidStoreError(url, str(error)) from error
    if not parts.scheme:
        raise InvalidStoreError(url, "write it as a URL, for example file:///var/lib/hanse/models")
    if parts.scheme == "file" and (parts.netloc or not parts.path.startswith("/")):
        raise InvalidStoreError(
            url, "a file URL has three slashes and an absolute path: file:///var/lib/hanse/models"
        )
    if parts.scheme == "pvc":
        raise InvalidStoreError(url, "a PVC is for clusters; here leave spec.model.store out")
    if parts.scheme == "s3" and not parts.netloc:
        raise InvalidStoreError(url, "name a bucket: s3://BUCKET/PREFIX")
    return parts.scheme


def _find_class(url: str, scheme: str) -> None:
    """Check that fsspec has a class for the scheme. Raises: InvalidStoreError, ImportError."""
    try:
        fsspec.get_filesystem_class(scheme)
    except ValueError:
        why = f"no package that is installed where this runs knows {scheme}://; correct it, or use an image"
        raise InvalidStoreError(url, f"{why} that has its fsspec package") from None


def _package(scheme: str, error: ImportError) -> str:
    """Return the package to install, if it is known."""
    cause = error.__cause__ if isinstance(error.__cause__, ImportError) else error
    module = (cause.name or "").partition(".")[0]
    return _PACKAGES.get(scheme) or module or f"the fsspec package for {scheme}://"


def _open_bucket(url: str, key: Key, patience_seconds: float) -> tuple[Any, str]:
    opened = object_stores.options(_texts(key), key.endpoint, patience_seconds, uses_role=key.of_user)
    return object_stores.filesystem(opened), url.removeprefix("s3://").rstrip("/")


def _options(key: Key) -> dict[str, Any]:
    if not key.files:
        return {}
    if OPTIONS not in key.files:
        raise object_stores.Incomplete(f"{OPTIONS} is missing")
    try:
        options = json.loads(key.files[OPTIONS])
    except ValueError:
        options = None
    if not isinstance(options, dict):
        raise object_stores.Incomplete(f"{OPTIONS} is not a JSON object")
    if "protocol" in options:  # it would take precedence over the URL's scheme
        raise object_stores.Incomplete(f"{OPTIONS} has a protocol, which the store's URL says")
    return options


def _texts(key: Key) -> dict[str, str]:
    """Return the settings in a Secret, or without one those in a user's environment."""
    if not key.files and not key.of_user:
        return {}
    if not key.files:
        return {name: os.environ[name] for name in object_stores.KNOWN if name in os.environ}
    return object_stores.texts(key.files)


def _of_the_secret(why: str) -> str:
    return f"{why}; correct the Secret that spec.model.credentials names"


@contextlib.contextmanager
def _translated(url: str, key: Key) -> Iterator[None]:
    """Convert errors of a remote store to one sentence, because their text may quote credentials."""
    try:
        yield
    except BlobError:
        raise
    except Exception as error:
        missing = isinstance(error, FileNotFoundError) and "NoSuchBucket" not in str(error)
        if missing or urllib.parse.urlsplit(url).scheme == "file":
            raise
        raise _failure(url, key, error) from None


def _failure(url: str, key: Key, error: Exception) -> StoreFailed:
    parts, error_text = urllib.parse.urlsplit(url), str(error)
    if parts.scheme == "s3":
        where = object_stores.endpoint_of(object_stores.options(_texts(key), key.endpoint))
        return StoreFailed(url, object_stores.sentence(error_text, parts.netloc, where, object_stores.MODELS))
    if key.files:
        why = f"{type(error).__name__}; check the store with its own tools and the same credentials"
        return StoreFailed(url, why)
    return StoreFailed(url, f"{type(error).__name__}: {' '.join(error_text.split())[:300]}")


def _is_local(filesystem: Any) -> bool:
    protocol = filesystem.protocol
    return "file" in ((protocol,) if isinstance(protocol, str) else protocol)


def _save_local(target: pathlib.Path, files: Mapping[str, bytes | pathlib.Path]) -> None:
    durable.make_directory(target.parent)
    fresh = target.with_name(f".{target.name}.{os.getpid()}.new")
    for leftover in target.parent.glob(f".{target.name}.*.new"):  # of a killed process
        shutil.rmtree(leftover, ignore_errors=True)
    fresh.mkdir()
    try:
        for name, content in files.items():
            with (fresh / name).open("wb") as file:
                _copy(content, file)
                file.flush()
                operating_system.sync(file.fileno())
        durable.sync(fresh)
        fresh.rename(target)  # it fails if another process has stored a model there meanwhile
    except BaseException:
        shutil.rmtree(fresh, ignore_errors=True)
        raise
    durable.sync(target.parent)


def _copy(content: bytes | pathlib.Path | IO[bytes], target: Any) -> None:
    if isinstance(content, bytes):
        target.write(content)
    elif isinstance(content, pathlib.Path):
        with content.open("rb") as source:
            shutil.copyfileobj(source, target, COPY_CHUNK_BYTES)
    else:
        shutil.copyfileobj(content, target, COPY_CHUNK_BYTES)
