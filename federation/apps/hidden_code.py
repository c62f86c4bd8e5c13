"""Finds files that Python could import although a review does not show them as source. Pure.

An app's directory comes first on the import path. There, `clipping/__init__.pyc` is imported in place of
`clipping.py`, and `numpy.so` in place of the package. So an app's own code is Python source in its bundle,
and all other code arrives in wheels, which the review lists with their origin.

A `.pth` file runs only in a wheel. In an app's directory it is data, such as PyTorch's weights.

Python imports from a zip archive of any name, and a Mac saves `Client.py` and `client.py` as one file. `find`
has the checks that need more than one file's name.
"""

from __future__ import annotations

import pathlib
import re
import unicodedata
from collections.abc import Collection, Iterable, Mapping

from federation.apps import config, errors

_EXTENSION_MODULE = re.compile(r"([^./-]+/)*[^./-]+(\.[^./]+)?\.(so|pyd)")
_NAMED_EXTENSION = re.compile(r"(?:[^/]+/)*?([^./]+)(?:/__init__)?(?:\.[^./]+)?\.(?:so|pyd)")
_PACKAGE_METADATA = re.compile(r"[^/]*\.(dist|egg)-info/entry_points\.txt")
_ZIP_SIGNATURES = (b"PK\x01\x02", b"PK\x05\x06")
"""Each zip archive with a file has both. No text has them, because they end with control characters."""

NEXT_STEP = "remove it, or bring such code in a wheel"


def why(path: str, *, is_declared: bool) -> str:
    """Return why an app may not have this file, as a part of a sentence; empty if it may.

    is_declared: the file is in the lock, so a review shows only its name.
    """
    path = path.lower()  # some file systems ignore the case
    if path.endswith(".pyc") or _EXTENSION_MODULE.fullmatch(path):
        return "is compiled code, which Python could import in place of what an owner has read"
    if is_declared and path.endswith(".py"):
        return "is a module, and an owner reads only those in the app's bundle"
    if _PACKAGE_METADATA.fullmatch(path):
        return "names code that packages would load as a plugin"
    return ""


def replacement(paths: Collection[str]) -> str:
    """Return a sentence about a library with the name of one of the app's modules; empty if there is none.

    An app may load a library from a directory that no `import` names, such as `native-libraries`. But it can
    put that directory on its path, and Python then prefers the library to the source.

    paths: of the bundle's files and the declared ones.
    """
    sources = (path.lower().removesuffix(".py") for path in paths if path.lower().endswith(".py"))
    modules = {name for source in sources for name in source.split("/")}
    for path in sorted(paths):
        if (match := _NAMED_EXTENSION.fullmatch(path.lower())) and match[1] in modules:
            return f"{path[:200]!r} is compiled code with the name of a module of the app; {NEXT_STEP}"
    return ""


def find(files: Mapping[str, bytes], declared: Collection[str] = ()) -> str:
    """Return a sentence about the first way in which other code could run than is shown; empty for none.

    files: the bundle's, by path. declared: the paths of the files in the lock.
    """
    return _find_archive(files) or _find_equal_names(files) or find_imported_file(files, declared)


def _find_archive(files: Mapping[str, bytes]) -> str:
    for path in sorted(files):
        if all(signature in files[path] for signature in _ZIP_SIGNATURES):
            return f"{path[:200]!r} is a zip archive, from which Python could import code; {NEXT_STEP}"
    return ""


def _fold(path: str) -> str:
    """Return one text for all names that a file system may take for the same (Unicode's caseless match)."""
    decomposed = unicodedata.normalize("NFD", unicodedata.normalize("NFD", path).casefold())
    return "".join(character for character in decomposed if unicodedata.category(character) != "Cf")


def _find_equal_names(paths: Iterable[str]) -> str:
    spellings: dict[str, str] = {}
    for path in sorted(paths):
        for name in (*map(str, pathlib.PurePosixPath(path).parents), path):
            if (other := spellings.setdefault(_fold(name), name)) != name:
                return (
                    f"{other[:200]!a} and {name[:200]!a} differ only in case or Unicode form, so a Mac "
                    "shows a reviewer only one of them; rename one"
                )
    return ""


def find_imported_file(files: Mapping[str, bytes], declared: Collection[str]) -> str:
    """Return a sentence about a file on a script's PYTHONPATH; empty if there is none."""
    project = pathlib.Path(config.PROJECT_FILE)
    try:
        scripts = config.read_scripts(config.parse_project(files.get(project.name, b""), project), project)
    except errors.InvalidProject:  # no script starts then, and `config.load` says why
        return ""
    paths = {_fold(path) for path in (*files, *declared)}
    commands = filter(None, (scripts.server, *scripts.clients)) if scripts else ()
    for entry in (entry for command in commands for entry in command.import_path):
        for place in (entry, *map(str, pathlib.PurePosixPath(entry).parents)):
            if _fold(place) in paths:
                return describe_imported_file(place)
    return ""


def describe_imported_file(path: str) -> str:
    return (
        f"PYTHONPATH names the file {path[:200]!r}, from which Python would import code that no review "
        "shows; name only directories, and bring other code in a wheel"
    )
