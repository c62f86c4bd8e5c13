"""Builds the environment of an aggregator or a model server before it starts, in an init container.

That container has the hub's own image, and is the only one of its pod that can write to the store. The
coordinator does not know what the pod's image lacks, and so not the environment's key. It names a link in a
volume of the pod, which this program points at the environment.
"""

from __future__ import annotations

import argparse
import contextlib
import pathlib
import sys
import time
from collections.abc import Sequence

from coordinator.aggregator import final_report
from federation.api import sentences
from federation.api.statuses import reasons
from federation.apps import bundle, contents, errors, fetch_progress, image_probe, package_store
from federation.apps import lock as locks
from federation.runtime import interface
from federation.system import durable, parent_death

UPLOAD_SECONDS = 15.0
"""How long to wait for the next bytes of an upload. `hanse apply` creates the training first."""

_SERVED_AGAIN = "run `hanse apply --all-wheels` with the app that trained this model"


def for_aggregator(
    store: package_store.Store,
    lock: locks.Lock,
    image: image_probe.Image,
    upload_seconds: float,
    *,
    has_gpu: bool = False,
    config_file: pathlib.Path | None = None,
) -> pathlib.Path:
    """Return the environment. With the aggregator's configuration, serve the edges meanwhile.

    Raises: UnfitLock, InvalidBlob, OSError.
    """
    needed = contents.choose(lock, image.target, image.packages, has_gpu=has_gpu)
    # Edges may lack what this image has. Wheels for other architectures are uploaded before these.
    awaited = locks.distinct([*needed.blobs, *contents.blobs_for(lock, [image.machine], [image.python])])
    _await_upload(store, lock, awaited, upload_seconds)
    if config_file is None or store.environment(needed.key) is not None:
        return _built(store, needed)
    from coordinator.aggregator.packages import early_sending  # a later start does not wait for gRPC

    return early_sending.during(lambda: _built(store, needed), config_file)


def for_model(
    store: package_store.Store,
    model: pathlib.Path,
    image: image_probe.Image,
    user: str,
    *,
    has_gpu: bool = False,
) -> pathlib.Path:
    """Return the environment, which is empty for a model without a lock. Raises: AppError, OSError."""
    from federation.models import stored_models  # an aggregator does not wait for numpy

    app = model / stored_models.APP
    lock = (locks.of_bundle(app.read_bytes()) if app.is_file() else None) or locks.Lock(image.python, ())
    needed = contents.choose(lock, image.target, image.packages, has_gpu=has_gpu)
    store.pin(user, needed.key)
    if store.environment(needed.key) is None:
        _await_upload(store, lock, needed.blobs, 0.0)
    return _built(store, needed)


def _built(store: package_store.Store, needed: contents.Contents) -> pathlib.Path:
    if (built := store.environment(needed.key)) is not None:
        return built
    fetch_progress.show(f"checking the app's packages and files ({sentences.size(needed.size)})")
    with store.locked():
        if damaged := store.lacking(needed.blobs):
            raise errors.InvalidBlob(f"{bundle.shown(damaged[0].name)} had another hash, and was removed")
        return store.build(needed)


def _await_upload(
    store: package_store.Store, lock: locks.Lock, blobs: Sequence[locks.Blob], seconds: float
) -> None:
    received, deadline = -1, 0.0
    done, size = sum(map(store.received_bytes, blobs)), sum(blob.size for blob in blobs)
    counter = fetch_progress.Counter("receiving the app's packages and files", done, size)
    while lacking := [blob for blob in blobs if not store.has(blob)]:
        if (total := sum(map(store.received_bytes, lock.blobs))) != received:
            received, deadline = total, time.monotonic() + seconds
        counter.reach(sum(map(store.received_bytes, blobs)))
        if time.monotonic() >= deadline:
            names = [bundle.shown(blob.name) for blob in lacking]
            raise errors.InvalidBlob(f"the hub lacks {sentences.listed(names, 1)}")
        time.sleep(0.2)


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m coordinator.aggregator.packages.preparation")
    parser.add_argument("--store", type=pathlib.Path, required=True)
    parser.add_argument("--link", type=pathlib.Path, required=True)
    parser.add_argument("--image", type=pathlib.Path, help="what image_probe wrote (default: this image)")
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("--lock", type=pathlib.Path, help="for an aggregator: pylock.toml")
    source.add_argument("--model", type=pathlib.Path, help="for a model server: the model's directory")
    parser.add_argument("--config", type=pathlib.Path, help="for an aggregator: its configuration")
    parser.add_argument("--user", default="", help="for a model server: the name of its pin")
    parser.add_argument("--gpu", action="store_true", help="the pod has a GPU")
    parser.add_argument("--upload-seconds", type=float, default=UPLOAD_SECONDS)
    parser.add_argument("--last-words", type=pathlib.Path, default=pathlib.Path(interface.TERMINATION_LOG))
    options = parser.parse_args(arguments)
    try:
        _prepare(options)
    except errors.InvalidBlob as error:
        message = f"{error}; {_SERVED_AGAIN}" if options.model else str(error)
        code, reason = final_report.NO_PACKAGES, final_report.NOT_NOW
    except errors.AppError as error:
        code, reason, message = 1, str(reasons.TrainingReason.APP_NOT_LOADABLE), str(error)
    except OSError as error:
        code = final_report.NO_ROOM if durable.is_full(error) else final_report.NO_PACKAGES
        why = "the PVC is full; enlarge it" if durable.is_full(error) else error
        reason, message = final_report.NOT_NOW, f"the app's packages cannot be unpacked: {why}"
    else:
        return 0
    with contextlib.suppress(OSError):
        options.last_words.write_text(
            message if options.model else interface.termination_message(reason, message)
        )
    return code


def _prepare(options: argparse.Namespace) -> None:
    store = package_store.Store(options.store)
    image = image_probe.Image.here() if options.image is None else image_probe.Image.read(options.image)
    if options.model is not None:
        built = for_model(store, options.model, image, options.user, has_gpu=options.gpu)
    else:
        lock = locks.parse(options.lock.read_bytes())
        assert lock is not None  # the coordinator has read it
        built = for_aggregator(
            store, lock, image, options.upload_seconds, has_gpu=options.gpu, config_file=options.config
        )
    options.link.unlink(missing_ok=True)
    options.link.symlink_to(built)


if __name__ == "__main__":
    parent_death.exit_on_sigterm()
    sys.exit(main())
