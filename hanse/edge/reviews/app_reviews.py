"""Reads the apps that an edge's agent keeps for review, and compares two versions. No code of an app runs."""

from __future__ import annotations

import base64
import dataclasses
import difflib
import io
import itertools
import json
import pathlib
import tokenize
from collections.abc import Iterator, Mapping

from federation.api import sentences
from federation.api.owner_rules import approvals
from federation.apps import bundle, config, declared_records, errors, lock
from federation.kube import client
from hanse.common.api_server import kube_api
from hanse.edge.reviews.hidden_text import visible

MAXIMUM_COMPARED_LINES = 5000
"""Of one file. The time of a comparison can grow with the square of this number."""

_DRAWS_NOISE = (
    f"The app declares that it draws privacy noise ({config.NOISE_KEY}), so Hanse does not seed it."
)
_DRAWS_NO_NOISE = (
    f"The app declares that it draws no privacy noise ({config.NOISE_KEY}). Unless the training or your "
    "dataset is private, Hanse may therefore give it a seed that repeats, or that the hub knows."
)
_PROJECT = pathlib.Path(config.PROJECT_FILE)


@dataclasses.dataclass(frozen=True)
class App:
    """An app whose bytes have the digest that was asked for. files: by path."""

    archive: bytes
    files: Mapping[str, bytes]

    def in_other_encodings(self) -> list[str]:
        """Return the Python files that are not read as UTF-8. In UTF-7, a comment can contain code."""
        return [path for path, code in self.files.items() if path.endswith(".py") and not _is_utf_8(code)]

    def describe_other_encodings(self) -> list[str]:
        """Return a sentence about the files of `in_other_encodings`, if there are any."""
        if not (paths := self.in_other_encodings()):
            return []
        return [
            f"{sentences.listed(paths)} declares an encoding other than UTF-8, so Python may run different "
            "code from what an editor shows"
        ]

    def describe_start(self) -> list[str]:
        """Return sentences about the command line of a script, and about the path of the data."""
        try:
            project = config.parse_project(self.files.get(config.PROJECT_FILE, b""), _PROJECT)
            scripts, data_at = config.read_scripts(project, _PROJECT), config.read_data_at(project, _PROJECT)
            config.read_sends(project, _PROJECT)
            draws_noise = config.read_switch(project, _PROJECT, config.NOISE_KEY)
        except errors.AppError as error:
            return [f"The app cannot start: {error}."]
        lines = [f"Your data appear in the app's directory at {data_at}."] if data_at else []
        if draws_noise is not None:
            lines.append(_DRAWS_NOISE if draws_noise else _DRAWS_NO_NOISE)
        if scripts is not None:
            commands = " or ".join(f"`{command.text}`" for command in scripts.clients)
            choice = " Your partition-id chooses one, counted from 0." if len(scripts.clients) > 1 else ""
            lines.insert(
                0,
                f"Your edge runs the command line {commands} with Python.{choice} Values in braces "
                "come from your dataset's nodeConfig, or else from the run config."
                + (f" The hub runs `{scripts.server.text}`." if scripts.server else ""),
            )
        return lines

    def describe_declared_records(self, *, is_template: bool) -> list[str]:
        """Return a sentence about the records in which more than the model and single numbers may leave.

        is_template: The app is an unchanged template, whose own records the review explains elsewhere.
        """
        try:
            project = config.parse_project(self.files.get(config.PROJECT_FILE, b""), _PROJECT)
            names = set(config.read_sends(project, _PROJECT))
        except errors.AppError:  # `describe_start` reports it
            return []
        code = b"\n".join(content for path, content in self.files.items() if path.endswith(".py"))
        if not is_template and b"redact" in code and b"disclosure" in code:
            names.update(declared_records.OF_TEMPLATES)
        if not names:
            return []
        listed = ", ".join(visible(json.dumps(name, ensure_ascii=False)) for name in sorted(names))
        return [f"The app declares that it sends lists, text or further arrays in these records: {listed}."]

    def packages(self) -> list[str]:
        """Return what the app's lock brings to the edge: packages, files and models."""
        try:
            locked = lock.parse(self.files.get(lock.FILE, b""))
        except errors.AppError as error:
            return [f"the lock cannot be read: {error}"]
        if locked is None:
            return []
        return [
            *(f"{package.name} {package.version}" for package in locked.every_package),
            *(f"file {file.name} ({sentences.size(file.size)})" for file in locked.files),
            *(f"model {model.name} at {model.commit}{_code_in(model)}" for model in locked.models),
        ]


def _code_in(model: lock.LockedRepository) -> str:
    """An app that sets `trust_remote_code` runs these files."""
    modules = [file.name for file in model.files if file.name.endswith(".py")]
    return f" (with code that is not shown: {sentences.listed(modules, 3)})" if modules else ""


async def stored(api: client.Client, namespace: str, digest: str) -> App | None:
    """Return None if the edge does not have this app. Raises: federation.apps.errors.AppError."""
    archive = b""
    for number in range(bundle.MAXIMUM_ARCHIVE_BYTES // approvals.APP_PART_BYTES + 1):
        name = approvals.app_part_name(digest, number)
        if (part := await kube_api.absent_is_none(api.get("ConfigMap", name, namespace))) is None:
            break
        archive += base64.b64decode((part.get("binaryData") or {}).get(approvals.APP_KEY, ""))
    return of_archive(archive, digest)


def of_archive(archive: bytes, digest: str) -> App | None:
    """Return None if the archive has another digest. Raises: federation.apps.errors.AppError."""
    if bundle.digest(archive) != digest:
        return None
    bundle.check_code(archive)
    files = bundle.read(archive)
    return App(archive, {path: files[path] for path in sorted(files) if path != bundle.MANIFEST_FILE})


def _is_utf_8(code: bytes) -> bool:
    first_lines = b"\n".join(code.splitlines()[:2])
    try:
        return tokenize.detect_encoding(io.BytesIO(first_lines).readline)[0] in ("utf-8", "utf-8-sig", "utf8")
    except SyntaxError:
        return False


def difference(before: App, after: App) -> Iterator[str]:
    """Yield the lines of a unified diff of all files."""
    for path, hunks in changed_files(before, after):
        yield visible(f"--- approved/{path}" if path in before.files else "--- /dev/null")
        yield visible(f"+++ asked/{path}" if path in after.files else "+++ /dev/null")
        yield from hunks


def changed_files(before: App, after: App) -> Iterator[tuple[str, list[str]]]:
    """Yield the path and the hunks of each file that differs."""
    for path in sorted({*before.files, *after.files}):
        old, new = before.files.get(path), after.files.get(path)
        if old == new:
            continue
        old_lines, new_lines = lines(old), lines(new)
        if max(len(old_lines), len(new_lines)) > MAXIMUM_COMPARED_LINES:
            yield path, [f"@@ not compared, because it has more than {MAXIMUM_COMPARED_LINES:,} lines @@"]
        elif old_lines == new_lines:
            yield path, ["@@ it is empty, or only its line breaks differ @@"]
        else:
            hunks = difflib.unified_diff(old_lines, new_lines, lineterm="")
            yield path, list(map(visible, itertools.islice(hunks, 2, None)))


def lines(content: bytes | None) -> list[str]:
    # bytes.splitlines ends a line where Python does, also at a carriage return inside a comment.
    return [line.decode(errors="backslashreplace") for line in (content or b"").splitlines()]
