"""Packs an app's directory into one archive whose digest depends only on the content.

The hub packs an app once. Edges fetch it, compare its digest with the one that their policy allows, and
unpack it. The same files give the same bytes on every machine: entries are sorted, have one fixed date and
mode, and are not compressed, because compressors differ between versions. A bundle contains the same files as
a Flower app bundle (FAB), so an app that works as a FAB also works here. Real FABs can be unpacked too.

This module never writes into an app's directory, does not import Flower, and runs no code of the app.

Source: the FAB rules of `flwr.cli.build` and `flwr.common.constant`, flwr 1.41.
"""

import contextlib
import dataclasses
import functools
import hashlib
import io
import os
import pathlib
import re
import stat
import zipfile
import zlib
from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeAlias

import pathspec

from federation.api import sentences
from federation.apps import config, errors, hidden_code

_Matches: TypeAlias = Callable[[str], bool]

PROJECT_FILE = "pyproject.toml"
LOCK_FILE = "pylock.toml"
MANIFEST_FILE = ".info/CONTENT"  # a FAB's list of its files, one "path,sha256,bits" per line
ENTRY_DATE = (2024, 10, 1, 0, 0, 0)  # Flower's FAB_DATE; any fixed date would do
ENTRY_MODE = 0o644

MAXIMUM_BUNDLE_BYTES = 10 * 1024 * 1024  # Flower's own limit for a FAB
# source text compresses about fourfold; a larger size suggests a zip bomb
MAXIMUM_UNPACKED_BYTES = 64 * 1024 * 1024
MAXIMUM_FILES = 4096  # far above any app, and small enough to list in memory
MAXIMUM_PATH_CHARACTERS = 512  # leaves room for the directory within Linux's 4096
# The largest archive that `pack` can create: the files, and two headers with the name for each file.
MAXIMUM_ARCHIVE_BYTES = MAXIMUM_BUNDLE_BYTES + MAXIMUM_FILES * 2 * (MAXIMUM_PATH_CHARACTERS + 128)

INCLUDED = (
    "**/*.py",
    "**/*.toml",
    "**/*.md",
    "**/*.yaml",
    "**/*.yml",
    "**/*.json",
    "**/*.jsonl",
    "/LICENSE*",
)
KINDS = "py, toml, md, yaml, yml, json, jsonl and LICENSE"
EXCLUDED = (
    ".*",  # hidden files and directories: editors, environments, version control
    "**/__pycache__/**",
    "**/*_test.py",
    "**/test_*.py",
    "build/**",
    "dist/**",
    "eggs/**",
    "lib/**",
    "lib64/**",
    "parts/**",
    "*.egg",
    "env/**",
    "venv/**",
    "ENV/**",
    "env.bak/**",
    "venv.bak/**",
)


@dataclasses.dataclass(frozen=True)
class Bundle:
    """A packed app: the archive and its digest, `sha256:` and 64 hexadecimal digits."""

    data: bytes
    digest: str
    left_out: tuple[str, ...] = dataclasses.field(default=(), compare=False)
    """Files of the app's directory that bundles never contain, such as weights and tables."""


def digest(data: bytes) -> str:
    """Return the digest of an archive: `sha256:` and 64 hexadecimal digits."""
    return "sha256:" + hashlib.sha256(data).hexdigest()


def pack(directory: pathlib.Path) -> Bundle:
    """Pack the files of a Flower app's directory into one archive. The directory is not changed.

    Invariant: equal files (names and bytes) give equal archives, independent of dates, modes, order on disk,
    and machine.
    Invariant: `read` returns what was packed.
    Units: all files together have at most `MAXIMUM_BUNDLE_BYTES`.

    Raises: NoAppDirectory; NoProject; InvalidProject (also if fab-include or fab-exclude match nothing or
    select other kinds of files, for names that no edge would unpack, and for `hidden_code`); BundleTooLarge;
    OSError if a file cannot be read.
    """
    paths, left_out = _choose(directory)
    for name in paths:
        if why := why_unsafe(name):
            raise errors.InvalidProject(
                f"{directory} has a file that cannot be packed, {shown(name)}, because its name {why}; "
                "rename it, or leave it out with fab-exclude"
            )
    names = (*paths, *_declared(directory, _walk(directory), must_match=False))
    for name in names:
        if why := hidden_code.why(name, is_declared=False):
            raise errors.InvalidProject(f"{shown(name)} of {directory} {why}; {hidden_code.NEXT_STEP}")
    if sentence := hidden_code.replacement(names):
        raise errors.InvalidProject(f"in {directory}, {sentence}")
    sizes = {name: path.stat().st_size for name, path in paths.items()}
    _check_size(directory, sizes)
    contents = {name: path.read_bytes() for name, path in paths.items()}
    if sentence := hidden_code.find(contents, names):
        raise errors.InvalidProject(f"in {directory}, {sentence}")
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_STORED) as archive:
        for name in sorted(paths):
            entry = zipfile.ZipInfo(name, ENTRY_DATE)
            entry.create_system = 3  # Unix, on every platform
            entry.external_attr = (stat.S_IFREG | ENTRY_MODE) << 16
            archive.writestr(entry, contents[name])
    data = buffer.getvalue()
    return Bundle(data=data, digest=digest(data), left_out=tuple(left_out))


def about_left_out(packed: Bundle) -> str:
    """Return a sentence that lists the files that are not packed; empty if all are."""
    if not packed.left_out:
        return ""
    names = sentences.listed([shown(name) for name in packed.left_out], 1)
    return (
        f"not packed: {names}; an app's bundle has only {KINDS} files (`files` in [tool.hanse] adds others)"
    )


def about_file_in(error: str, directory: pathlib.Path) -> str:
    """Return why a file of the app that an error names is not packed, and what to do; empty without one.

    The text is searched, because numpy and other libraries do not set an error's `filename`.

    Raises: NoAppDirectory, NoProject, InvalidProject, OSError.
    """
    packed = files(directory) | declared_files(directory)
    data_at = config.load(directory, needs_component=False).data_at
    for parent, directories, names in os.walk(directory):
        directories[:] = sorted(name for name in directories if not name.startswith("."))
        for path in (pathlib.Path(parent, name) for name in sorted(names) if name in error):
            name = path.relative_to(directory).as_posix()
            if name not in packed and re.search(rf"(?<![\w.-]){re.escape(name)}(?!\.?[\w-])", error):
                if _is_data(name, data_at):
                    return (
                        f"{shown(name)} is not packed, because of data-at in [tool.hanse]; "
                        "put it into each edge's dataset, or for the server into spec.server.data"
                    )
                return f"{shown(name)} exists but is not packed, because {_why_left_out(path, name)}"
    return ""


def _why_left_out(path: pathlib.Path, name: str) -> str:
    if not _spec(INCLUDED)(name):
        return (
            f"an app's bundle has only {KINDS} files, as in Flower; add it to files in [tool.hanse] of "
            f"{PROJECT_FILE} (every edge gets a copy), set data-at there (each edge shows its own), "
            "or give its absolute path in spec.app.runConfig "
            "(on a cluster: a path in spec.server.image or spec.client.image)"
        )
    if path.is_symlink():
        return "it is a link; replace it by a copy"
    if _spec(EXCLUDED)(name):
        return "hidden files, tests and directories such as lib/ and build/ never are; rename or move it"
    return f"a pattern leaves it out; change .gitignore, or fab-include and fab-exclude in {PROJECT_FILE}"


def shown(name: str) -> str:
    """Return a file's name for a message: shortened, and without characters that a terminal interprets."""
    text = name.encode("utf-8", "backslashreplace").decode()
    text = "".join(character if character.isprintable() else repr(character)[1:-1] for character in text)
    return text if len(text) <= 80 else f"{text[:40]}…{text[-39:]}"


def files(directory: pathlib.Path) -> dict[str, pathlib.Path]:
    """Return the files of an app's directory that belong to its bundle, by their relative names.

    Raises: NoAppDirectory, NoProject, InvalidProject.
    """
    return _choose(directory)[0]


def _check_is_app(directory: pathlib.Path) -> None:
    if not directory.is_dir():
        raise errors.NoAppDirectory(f"there is no app directory {directory}")
    if not (directory / PROJECT_FILE).is_file():
        raise errors.NoProject(f"{directory} has no {PROJECT_FILE}, so it is not a Flower app")


def _choose(directory: pathlib.Path) -> tuple[dict[str, pathlib.Path], list[str]]:
    """Return the files that belong to a bundle, and the names of those that bundles never contain."""
    _check_is_app(directory)
    every_file, is_ignored = _walk(directory), read_gitignore(directory)
    files = {name: path for name, path in every_file.items() if not is_ignored(name)}
    if PROJECT_FILE not in files:
        raise errors.InvalidProject(f"{PROJECT_FILE} of {directory} is excluded by its .gitignore")
    table = _flower_table(files[PROJECT_FILE])
    chosen = sorted(files)
    included, excluded = (_patterns(table, key, chosen) for key in ("fab-include", "fab-exclude"))
    if included:
        spec = _spec(included)
        chosen = [name for name in chosen if spec(name)]
    if excluded:
        spec = _spec(excluded)
        chosen = [name for name in chosen if not spec(name)]
    allowed, refused = _spec(INCLUDED), _spec(EXCLUDED)
    if included:
        foreign = [name for name in chosen if not allowed(name)]
        if foreign:
            raise errors.InvalidProject(
                f"fab-include of {directory / PROJECT_FILE} asks for {foreign[0]}, and a bundle holds only "
                f"{KINDS} files"
            )
    declared = _declared(directory, every_file, must_match=False)
    data_at = config.read_data_at(config.read_project(files[PROJECT_FILE]), directory / PROJECT_FILE)
    chosen = [
        name for name in chosen if name not in declared and not refused(name) and not _is_data(name, data_at)
    ]
    packed_names = {PROJECT_FILE, *filter(allowed, chosen)}
    left_out = [name for name in chosen if not allowed(name)]
    if LOCK_FILE in every_file and is_lock(every_file[LOCK_FILE].read_bytes()):
        packed_names.add(LOCK_FILE)  # no pattern may take the app's packages out of its digest
        left_out = [name for name in left_out if name != "uv.lock"]
    return {name: every_file[name] for name in sorted(packed_names)}, left_out


def read_gitignore(directory: pathlib.Path) -> _Matches:
    """Return a function that tells whether a directory's .gitignore excludes a path below it."""
    file = directory / ".gitignore"
    if not file.is_file() or file.is_symlink():
        return lambda _: False
    return _git_spec(file.read_text(encoding="utf-8-sig", errors="replace").splitlines())


def to_pattern(name: str) -> str:
    """Return the pattern of .gitignore or fab-exclude that matches only this relative path."""
    return "/" + re.sub(r"[][*?\\ ]", r"\\\g<0>", name)


def _is_data(name: str, data_at: str) -> bool:
    """Whether each edge has its own file in this place. The author's copy must not travel with the app."""
    return bool(data_at) and f"{name}/".startswith(f"{data_at}/") and not name.endswith(".py")


def is_lock(content: bytes) -> bool:
    """Whether Hanse wrote this `pylock.toml`."""
    return re.search(rb"""^created-by *= *["']hanse["']""", content, re.MULTILINE) is not None


def declared_files(directory: pathlib.Path, *, must_match: bool = False) -> dict[str, pathlib.Path]:
    """Return the files that `files` in `[tool.hanse]` names. They are in the lock, and not in the bundle.

    A pattern begins at the app's directory. Modules, hidden files and links never match.
    must_match: a pattern that matches nothing is an error. An unpacked app has none of these files.

    Raises: NoAppDirectory, NoProject, InvalidProject.
    """
    _check_is_app(directory)
    declared = _declared(directory, _walk(directory), must_match=must_match)
    return {name: path for name, path in declared.items() if not hidden_code.why(name, is_declared=True)}


def _declared(
    directory: pathlib.Path, paths: Mapping[str, pathlib.Path], *, must_match: bool
) -> dict[str, pathlib.Path]:
    project = directory / PROJECT_FILE
    patterns: Any = config.read_project(project)
    for key in ("tool", "hanse", "files"):
        patterns = patterns.get(key, []) if isinstance(patterns, dict) else []
    if not isinstance(patterns, list) or not all(isinstance(text, str) and text.strip() for text in patterns):
        raise errors.InvalidProject(
            f'files in [tool.hanse] of {project} must be a list, such as ["data/*.csv"]'
        )
    never = _spec([".*", "*.py", "__pycache__", f"/{PROJECT_FILE}", f"/{LOCK_FILE}"])
    names: set[str] = set()
    unmatched = []
    for pattern in patterns:
        matches = _git_spec([f"/{pattern.removeprefix('./')}"])
        matched = {name for name in paths if matches(name) and not never(name)}
        unmatched += [] if matched else [shown(pattern)]
        names |= matched
    if unmatched and must_match:
        raise errors.InvalidProject(
            f"files in [tool.hanse] of {project} names {sentences.listed(unmatched)}, and {directory} has no "
            "such file; links, hidden files and modules do not count"
        )
    return {name: paths[name] for name in sorted(names)}


def unpack(data: bytes, directory: pathlib.Path) -> None:
    """Write the files of a bundle or of a Flower FAB into a new or empty directory.

    Everything is checked before the first byte is written: names that leave the directory, links, duplicates,
    damaged entries, sizes and counts above the limits, and the hashes in a FAB.

    Raises: InvalidBundle or BundleTooLarge, with nothing written; OSError if writing fails; FileExistsError
    if the directory is not empty.
    """
    contents = read(data)
    directory.mkdir(parents=True, exist_ok=True)
    if any(directory.iterdir()):
        raise FileExistsError(f"{directory} is not empty")
    for name, content in contents.items():
        path = directory.joinpath(*name.split("/"))
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("xb") as file:  # this file system may take two names for one
            file.write(content)


def has_personal_state(packed: bytes) -> bool:
    return bool(read_personal_state(packed))


def read_personal_state(packed: bytes) -> bool | None:
    """Return an app's `personal-state`. One that cannot be read sets none, and fails when it is loaded."""
    path = pathlib.Path(PROJECT_FILE)
    try:
        return config.read_personal_state(
            config.parse_project(read(packed).get(PROJECT_FILE, b""), path), path
        )
    except errors.AppError:
        return None


def read_file(path: pathlib.Path, expected_digest: str) -> bytes:
    """Return a bundle's bytes from its file, or from a directory with its parts, joined in the order of their
    names.

    expected_digest: the expected digest; empty for any.

    Raises: InvalidBundle, BundleTooLarge, OSError.
    """
    # A mounted volume also contains links, whose names begin with a dot.
    parts = sorted(part for part in path.iterdir() if part.name[0] != ".") if path.is_dir() else [path]
    if sum(part.stat().st_size for part in parts) > MAXIMUM_ARCHIVE_BYTES:
        raise errors.BundleTooLarge(f"the archive in {path} is larger than a bundle may be")
    data = b"".join(part.read_bytes() for part in parts)
    if expected_digest and digest(data) != expected_digest:
        raise errors.InvalidBundle(
            f"the archive in {path} has the digest {digest(data)}, want {expected_digest}"
        )
    return data


_DAMAGED = (
    zipfile.BadZipFile, zlib.error, EOFError, NotImplementedError, RuntimeError, ValueError,
    IndexError,  # for an empty name
)  # fmt: skip


def read(data: bytes) -> dict[str, bytes]:
    """Return the files of an archive by relative name, with the same checks as `unpack`, without writing
    them.

    Raises: InvalidBundle, BundleTooLarge.
    """
    if len(data) > MAXIMUM_ARCHIVE_BYTES:
        raise errors.BundleTooLarge(f"the archive has {len(data)} bytes, more than a bundle may have")
    try:
        with zipfile.ZipFile(io.BytesIO(data)) as archive:
            return _read_entries(archive)
    except _DAMAGED as error:
        raise errors.InvalidBundle(f"the archive is damaged or not a bundle: {error}") from error


def check_code(data: bytes) -> None:
    """Refuse an archive that could run other code than a review shows. An edge calls this for each new app.

    `read` does not, so that the apps of stored models still open. Raises: InvalidBundle, BundleTooLarge.
    """
    if sentence := hidden_code.find(read(data)):
        raise errors.InvalidBundle(f"in the archive, {sentence}")


def _read_entries(archive: zipfile.ZipFile) -> dict[str, bytes]:
    entries = [entry for entry in archive.infolist() if not entry.is_dir()]
    if len(entries) > MAXIMUM_FILES:
        raise errors.BundleTooLarge(f"the archive has {len(entries)} files, more than {MAXIMUM_FILES}")
    if sum(entry.file_size for entry in entries) > MAXIMUM_UNPACKED_BYTES:
        raise errors.BundleTooLarge(f"the archive unpacks to more than {MAXIMUM_UNPACKED_BYTES} bytes")
    contents: dict[str, bytes] = {}
    for entry in entries:
        _check_entry(entry)
        if entry.filename in contents:
            raise errors.InvalidBundle(f"the archive has {entry.filename!r} twice")
        with archive.open(entry) as stream:
            # Reading one byte more than declared detects a wrong size without unpacking everything.
            content = stream.read(entry.file_size + 1)
        if len(content) != entry.file_size:
            raise errors.InvalidBundle(f"{entry.filename!r} of the archive has another size than it declares")
        contents[entry.filename] = content
    for name in contents:
        parts = name.split("/")
        for depth in range(1, len(parts)):
            if "/".join(parts[:depth]) in contents:
                raise errors.InvalidBundle(f"the archive has {name!r} below a file")
    if PROJECT_FILE not in contents:
        raise errors.InvalidBundle(f"the archive has no {PROJECT_FILE}, so it is not a Flower app")
    manifest = contents.pop(MANIFEST_FILE, None)
    if manifest is not None:
        _check_manifest(manifest, contents)
    return contents


def _check_entry(entry: zipfile.ZipInfo) -> None:
    name = entry.filename
    # `filename` ends at a NUL character, so the original name is checked.
    if why := why_unsafe(entry.orig_filename):
        raise errors.InvalidBundle(f"the archive has an unsafe name {shown(name)}: it {why}")
    if why := hidden_code.why(name, is_declared=False):
        raise errors.InvalidBundle(f"{shown(name)} of the archive {why}; {hidden_code.NEXT_STEP}")
    kind = stat.S_IFMT(entry.external_attr >> 16)
    if kind not in (0, stat.S_IFREG):
        raise errors.InvalidBundle(f"{name!r} of the archive is a link or device, not a file")
    if entry.flag_bits & 0x1:
        raise errors.InvalidBundle(f"{name!r} of the archive is encrypted")
    if entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
        raise errors.InvalidBundle(f"{name!r} of the archive is compressed in a way that is not allowed")


def why_unsafe(name: str) -> str:
    """Return why edges do not unpack a file with this name; empty if they do."""
    if len(name) > MAXIMUM_PATH_CHARACTERS:
        return f"has more than {MAXIMUM_PATH_CHARACTERS} characters"
    if any(ord(character) < 32 or ord(character) == 127 for character in name):
        return "has a control character"
    for character in "\\:":
        if character in name:
            return f'has the character "{character}"'
    try:
        if any(part in {"", ".", ".."} or len(part.encode()) > 255 for part in name.split("/")):
            return "leaves the directory, or has a part of more than 255 bytes"
    except UnicodeEncodeError:
        return "is not UTF-8"
    return ""


def _check_manifest(manifest: bytes, contents: Mapping[str, bytes]) -> None:
    listed = {}
    for line in manifest.decode("utf-8", "replace").splitlines():
        name, _, listed_digest = line.rpartition(",")[0].rpartition(",")
        listed[name] = listed_digest
    for name, content in contents.items():
        if listed.get(name) != hashlib.sha256(content).hexdigest():
            raise errors.InvalidBundle(f"{name!r} of the archive differs from its list {MANIFEST_FILE}")
    missing = sorted(set(listed) - set(contents))
    if missing:
        raise errors.InvalidBundle(
            f"the archive lists {missing[0]!r} in {MANIFEST_FILE} but has no such file"
        )


def _walk(directory: pathlib.Path) -> dict[str, pathlib.Path]:
    paths: dict[str, pathlib.Path] = {}

    def unreadable(error: OSError) -> None:
        # By default os.walk skips unreadable directories; then the digest would depend on permissions.
        raise error

    for parent, directories, names in os.walk(directory, onerror=unreadable, followlinks=False):
        # Skip hidden directories (.git, .venv): they are never packed and may be huge.
        directories[:] = sorted(name for name in directories if not name.startswith("."))
        for name in sorted(names):
            path = pathlib.Path(parent, name)
            if path.is_symlink() or not path.is_file():
                continue
            paths[path.relative_to(directory).as_posix()] = path
    return paths


def _flower_table(project: pathlib.Path) -> Mapping[str, Any]:
    value: Any = config.read_project(project)
    for key in ("tool", "flwr", "app"):
        value = value.get(key, {})
        if not isinstance(value, dict):
            raise errors.InvalidProject(f"[tool.flwr.app] of {project} is not a table")
    return dict(value)


def _patterns(table: Mapping[str, Any], key: str, names: Sequence[str]) -> list[str]:
    if key not in table:
        return []
    value = table[key]
    if not isinstance(value, list) or not value or not all(isinstance(p, str) and p.strip() for p in value):
        raise errors.InvalidProject(f"{key} in [tool.flwr.app] must be a list of patterns, not empty")
    for pattern in value:
        try:
            spec = _spec([pattern])
        except ValueError as error:
            raise errors.InvalidProject(
                f"{key} in [tool.flwr.app] has an invalid pattern {pattern!r}"
            ) from error
        if not any(spec(name) for name in names):
            raise errors.InvalidProject(f"{key} in [tool.flwr.app] matches no file: {pattern!r}")
    return list(value)


def _git_spec(lines: Sequence[str]) -> _Matches:
    """Parse a .gitignore as git does: an invalid line matches nothing."""
    patterns: list[str] = []
    for line in lines:
        with contextlib.suppress(ValueError):
            _spec([line])
            patterns.append(line)
    return _spec(patterns)


@functools.lru_cache(maxsize=32)  # the default patterns are the same for each app
def _compile_patterns(patterns: tuple[str, ...]) -> pathspec.GitIgnoreSpec:
    return pathspec.GitIgnoreSpec.from_lines(patterns)


def _spec(patterns: Sequence[str]) -> _Matches:
    """Return a function that tells whether a name matches the patterns. Raises: ValueError."""
    spec = _compile_patterns(tuple(patterns))

    def matches(name: str) -> bool:
        return spec.match_file(name.encode("utf-8", "replace").decode())  # names on a disk may not be UTF-8

    return matches


def _check_size(directory: pathlib.Path, sizes: Mapping[str, int]) -> None:
    total = sum(sizes.values())
    if total > MAXIMUM_BUNDLE_BYTES:
        largest = max(sorted(sizes), key=lambda name: sizes[name])
        raise errors.BundleTooLarge(
            f"the files of {directory} hold {total} bytes and a bundle at most {MAXIMUM_BUNDLE_BYTES}; "
            f"the largest is {largest} with {sizes[largest]} bytes, leave it out with fab-exclude "
            "or declare it as one of the files in [tool.hanse]"
        )
    if len(sizes) > MAXIMUM_FILES:
        raise errors.BundleTooLarge(
            f"{directory} has {len(sizes)} files and a bundle at most {MAXIMUM_FILES}"
        )
