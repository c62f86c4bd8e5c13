"""Builds a package that has only a source archive into a wheel, on the user's machine, if it is pure Python.

The lock has the wheel's hash, so another machine must get the same bytes. Build tools differ in the order and
the times of files, and in their metadata. So the wheel is packed again, with only the metadata that matters.
"""

from __future__ import annotations

import base64
import configparser
import csv
import email.parser
import hashlib
import io
import re
import stat
import sys
import tarfile
import zipfile
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path, PurePosixPath

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from federation.api import sentences
from federation.apps import bundle
from federation.system import scratch
from hanse.apps.packages import resolver

MAXIMUM_BYTES = 500 * 10**6  # of the unpacked wheel, which passes through memory

_TO_COMPILE = frozenset({".c", ".cc", ".cpp", ".cxx", ".cu", ".f", ".f90", ".pyx", ".rs"})
_COMPILED = re.compile(r"\.(so(\.\d+)*|pyd|dylib|dll)$")
_NOT_BUILT = frozenset({"test", "tests", "doc", "docs", "examples"})
_LICENCE = re.compile(r"licen[cs]e|copying|notice|authors", re.IGNORECASE)
_TIME = (1980, 1, 1, 0, 0, 0)
_REPEATABLE = {"SOURCE_DATE_EPOCH": "315532800", "PYTHONHASHSEED": "0"}


def build(source: resolver.Resolver, wheel: resolver.Wheel, archive: Iterable[bytes]) -> bytes:
    """Return the wheel of a source archive. This runs the package's code.

    Raises: Unresolvable, Failed, OSError.
    """
    with scratch.directory("build") as place:
        file = place / wheel.archive
        with file.open("w+b") as stream:
            stream.writelines(archive)
            stream.seek(0)
            if wheel.sha256 and hashlib.file_digest(stream, "sha256").hexdigest() != wheel.sha256:
                raise resolver.Unresolvable(f"{wheel.archive} has another hash than its index says")
        try:
            _refuse_any(wheel, _files_to_compile(file))
            command = ("build", "--wheel", str(file), "--out-dir", str(place / "built"))
            done = source.run_uv(*command, "--python", sys.executable, variables=_REPEATABLE)
            if done.returncode:
                raise resolver.not_built(wheel.package, done.stderr)
            (built,) = (place / "built").glob("*.whl")
            files = _read(built, wheel)
            _refuse_any(wheel, filter(_COMPILED.search, files))
            _refuse_any(wheel, [] if built.name.endswith("-none-any.whl") else [built.name])
            return _packed(_with_fixed_metadata(files, wheel))
        except (tarfile.TarError, zipfile.BadZipFile, configparser.Error, ValueError, EOFError) as error:
            raise resolver.not_built(wheel.package, str(error)) from error


def _files_to_compile(archive: Path) -> list[str]:
    if zipfile.is_zipfile(archive):
        with zipfile.ZipFile(archive) as zipped:
            names = zipped.namelist()
    else:
        with tarfile.open(archive) as tar:
            names = tar.getnames()
    paths = map(PurePosixPath, names)
    return [p.name for p in paths if p.suffix.lower() in _TO_COMPILE and _NOT_BUILT.isdisjoint(p.parts)]


def _refuse_any(wheel: resolver.Wheel, names: Iterable[str]) -> None:
    if shown := [bundle.shown(name) for name in names]:
        raise resolver.Unresolvable(
            f"{wheel.package} {wheel.version} has no wheel and is not pure Python "
            f"({sentences.listed(shown, 1)}); {resolver.WITHOUT_WHEEL}"
        )


def _read(built: Path, wheel: resolver.Wheel) -> dict[str, bytes]:
    with zipfile.ZipFile(built) as archive:
        entries = [entry for entry in archive.infolist() if not entry.is_dir()]
        if sum(entry.file_size for entry in entries) > MAXIMUM_BYTES:
            raise resolver.not_built(wheel.package, f"it has more than {sentences.size(MAXIMUM_BYTES)}")
        return {e.filename: archive.read(e) for e in entries if not e.filename.endswith(".pyc")}


def _with_fixed_metadata(files: Mapping[str, bytes], wheel: resolver.Wheel) -> dict[str, bytes]:
    """Return the files of the new wheel. Raises: ValueError."""
    stem = "-".join(wheel.name.split("-")[:2])
    fixed: dict[str, bytes] = {}
    for name, content in sorted(files.items()):
        top, _, rest = name.partition("/")
        if top.endswith(".data"):
            fixed[f"{stem}.data/{rest}"] = content
        elif not top.endswith(".dist-info"):
            fixed[name] = content
        elif rest == "METADATA":
            fixed[f"{stem}.dist-info/{rest}"] = "".join(_metadata(content, wheel)).encode()
        elif rest == "entry_points.txt":
            fixed[f"{stem}.dist-info/{rest}"] = "".join(_entry_points(content)).encode()
        elif _LICENCE.search(rest):
            fixed[f"{stem}.dist-info/licenses/{PurePosixPath(rest).name}"] = content
    fixed[f"{stem}.dist-info/WHEEL"] = (
        f"Wheel-Version: 1.0\nGenerator: hanse\nRoot-Is-Purelib: true\nBuild: {resolver.BUILD_TAG}\n"
        "Tag: py3-none-any\n"
    ).encode()
    record, name = io.StringIO(), f"{stem}.dist-info/RECORD"
    rows = [(path, _record_hash(content), len(content)) for path, content in sorted(fixed.items())]
    csv.writer(record, lineterminator="\n").writerows([*rows, (name, "", "")])
    return fixed | {name: record.getvalue().encode()}


def _metadata(content: bytes, wheel: resolver.Wheel) -> Iterator[str]:
    fields = email.parser.HeaderParser().parsestr(content.decode(errors="replace"))
    yield f"Metadata-Version: 2.4\nName: {wheel.package}\nVersion: {wheel.version}\n"
    licence = (fields["License-Expression"] or fields["License"] or "").strip().partition("\n")[0]
    lists: dict[str, list[str]] = {
        "License": [licence] if licence not in ("", "UNKNOWN") else [],
        "Classifier": [text for text in fields.get_all("Classifier", ()) if text.startswith("License")],
        "Provides-Extra": [canonicalize_name(extra) for extra in fields.get_all("Provides-Extra", ())],
        "Requires-Dist": [str(Requirement(text)) for text in fields.get_all("Requires-Dist", ())],
    }
    yield from (f"{field}: {value}\n" for field, values in lists.items() for value in sorted(values))


def _entry_points(content: bytes) -> Iterator[str]:
    groups = configparser.ConfigParser(delimiters="=", interpolation=None)
    groups.optionxform = str  # type: ignore[assignment, method-assign]  # names keep their case
    groups.read_string(content.decode())
    for group in sorted(groups.sections()):
        yield f"[{group}]\n"
        yield from (f"{name} = {target}\n" for name, target in sorted(groups[group].items()))


def _record_hash(content: bytes) -> str:
    return f"sha256={base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip('=')}"


def _packed(files: Mapping[str, bytes]) -> bytes:
    """Nothing is compressed, because the result of that depends on the version of zlib."""
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for name, content in sorted(files.items()):
            entry = zipfile.ZipInfo(name, _TIME)
            entry.external_attr = (stat.S_IFREG | (0o755 if content.startswith(b"#!") else 0o644)) << 16
            archive.writestr(entry, content)
    return buffer.getvalue()
