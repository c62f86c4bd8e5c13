"""Lists and downloads the files of pretrained models and public datasets, with Hugging Face's own library.

That library knows the user's token, mirror and cache. It runs in a child process. If it is not installed
beside Hanse, uv provides it.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import dataclasses
import fnmatch
import importlib.util
import json
import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from federation.api import sentences
from federation.apps import hidden_code
from federation.apps import lock as locks
from hanse.apps.packages import cache, indexes, needs, offline, resolver
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session

MODEL, DATASET = "model", "dataset"

_LIBRARY = "huggingface-hub>=0.30"
_PROGRAM = """
import json, sys
import huggingface_hub

name, revision, files, kind = json.load(sys.stdin)
try:
    if files is None:
        listing = huggingface_hub.repo_info(name, revision=revision, repo_type=kind, files_metadata=True)
        answer = [listing.sha, {file.rfilename: file.size or 0 for file in listing.siblings}]
    else:
        download = huggingface_hub.hf_hub_download
        answer = [download(name, file, revision=revision, repo_type=kind) for file in files]
except Exception as error:
    sys.exit(" ".join(str(error).split()) or repr(error))
print(json.dumps(answer))
"""
_FORMATS = (("safetensors",), ("bin", "pt", "pth", "ckpt"), ("h5",), ("msgpack",))
"""Of weights. A model travels in the first of these that it has."""
_OTHER_WEIGHTS = ("ot", "onnx", "onnx_data", "tflite", "gguf")
_OTHER_RUNTIMES = ("onnx/", "openvino/", "coreml/", "original/", "metal/")
PROGRESS_SECONDS = 5.0


def lock_all(
    session: Session, app_needs: needs.Needs, earlier: locks.Lock | None
) -> tuple[tuple[locks.LockedRepository, ...], tuple[locks.LockedRepository, ...]]:
    """Return the app's models and datasets, whose files are then in the cache. Raises: Refused, Failed."""
    models, datasets = (earlier.models, earlier.datasets) if earlier else ((), ())
    return (
        tuple(_lock(session, MODEL, model, models) for model in app_needs.models),
        tuple(_lock(session, DATASET, dataset, datasets) for dataset in app_needs.datasets),
    )


def _lock(
    session: Session, kind: str, repository: needs.NeededRepository, earlier: Sequence[locks.LockedRepository]
) -> locks.LockedRepository:
    locked_before = {(locked.name, locked.revision): locked for locked in earlier}.get(
        (repository.name, repository.revision)
    )
    commit, sizes = _ask(
        session, kind, repository.name, locked_before.commit if locked_before else repository.revision
    )
    listed = sorted(sizes)
    if kind == MODEL:
        names = choose(listed, repository.files)
    else:  # a script that loads a dataset would be code that no owner has read
        names = [name for name in _matching(listed, repository.files or ["[!.]*"]) if not _is_code(name)]
    if not names:
        raise Refused(
            f"the files of the {kind} {repository.name} in pyproject.toml match none of "
            f"{sentences.listed(listed)}"
        )
    if locked_before is not None and names == [file.name for file in locked_before.files]:
        return locked_before
    size = sum(sizes[name] for name in names)
    if size > locks.MAXIMUM_TOTAL_BYTES or len(names) > locks.MAXIMUM_FILES:
        raise Refused(
            f"the {kind} {repository.name} has {len(names)} files with {sentences.size(size)}, more than "
            "a lock holds; "
            f'choose some in pyproject.toml: {{name = "{repository.name}", files = ["PATTERN"]}}'
        )
    left_out = [name for name in listed if name not in names and not name.startswith(".")]
    without = f", without {sentences.listed(left_out, 3)} (`files` chooses others)" if left_out else ""
    session.note(f"fetching the {kind} {repository.name}, {sentences.size(size)}{without}")
    locked = locks.LockedRepository(repository.name, repository.revision, commit, ())
    paths = download(session, kind, locked, names)
    files = (cache.store(name, cache.chunks_of(path)) for name, path in zip(names, paths, strict=True))
    return dataclasses.replace(locked, files=tuple(files))


def _is_code(name: str) -> bool:
    return bool(hidden_code.why(name, is_declared=True))


def _matching(files: Sequence[str], patterns: Sequence[str]) -> list[str]:
    return [file for file in files if any(fnmatch.fnmatchcase(file, pattern) for pattern in patterns)]


def choose(files: Sequence[str], patterns: Sequence[str]) -> list[str]:
    """Return the files of a model that match a pattern.

    Many repositories have their weights in five formats. Without patterns, each folder keeps one.
    """
    if patterns:
        return _matching(files, patterns)
    ranks = {suffix: rank for rank, suffixes in enumerate(_FORMATS) for suffix in suffixes}
    ranks |= dict.fromkeys(_OTHER_WEIGHTS, len(_FORMATS))
    weights = {file: ranks[suffix] for file in files if (suffix := file.rpartition(".")[2]) in ranks}
    has_own = any(
        rank < len(_FORMATS) and not file.startswith(_OTHER_RUNTIMES) for file, rank in weights.items()
    )
    best: dict[Path, int] = {}
    for file, rank in weights.items():
        best[Path(file).parent] = min(rank, best.get(Path(file).parent, rank))
    return [
        file
        for file in files
        if not file.startswith((".", *(_OTHER_RUNTIMES if has_own else ())))
        and (file not in weights or weights[file] == best[Path(file).parent])
    ]


def download(
    session: Session, kind: str, repository: locks.LockedRepository, files: Sequence[str]
) -> list[Path]:
    """Return the paths of the files in the library's cache. Raises: Failed."""
    return [Path(path) for path in _ask(session, kind, repository.name, repository.commit, list(files))]


def _received_bytes(kind: str, name: str) -> int:
    """Return the size of a repository in the library's cache, whose layout is documented."""
    home = os.environ.get("HF_HOME") or Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache", "huggingface")
    hub = Path(os.environ.get("HF_HUB_CACHE") or Path(home, "hub")).expanduser()
    folder = f"{kind}s--{name.replace('/', '--')}"
    with contextlib.suppress(OSError):
        return sum(path.stat().st_size for path in (hub / folder).glob("blobs/*"))
    return 0


def _ask(session: Session, kind: str, name: str, revision: str, files: list[str] | None = None) -> Any:
    python, environment = [sys.executable], offline.users_variables()
    if importlib.util.find_spec("huggingface_hub") is None:
        options = ("--quiet", "--no-project", "--isolated", "--no-build", "--python", sys.executable)
        python = [resolver.uv_program(), "run", *options, "--with", _LIBRARY, "python"]
        environment = indexes.variables(environment)
    order = json.dumps([name, revision, files, kind])
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        running = thread.submit(
            subprocess.run,
            [*python, "-P", "-c", _PROGRAM],
            input=order,
            env=environment,
            capture_output=True,
            text=True,
        )
        while concurrent.futures.wait([running], PROGRESS_SECONDS).not_done:
            session.reporter.progress(
                f"fetching {name}: {sentences.size(_received_bytes(kind, name))} so far"
            )
    done = running.result()
    if done.returncode != 0:
        why = sentences.bounded((done.stderr.strip().splitlines() or ["no reason"])[-1], 400).rstrip(".")
        raise Failed(
            f"the {kind} {name} at {revision} cannot be fetched: {why}; check its name and revision in "
            "pyproject.toml, and HF_TOKEN if it is private"
        )
    return json.loads(done.stdout.splitlines()[-1])
