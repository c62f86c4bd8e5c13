"""Finds files that Python could import although a review does not show them as source. Pure.

An app's directory comes first on the import path. There, `clipping/__init__.pyc` is imported in place of
`clipping.py`, and `numpy.so` in place of the package. So an app's own code is Python source in its bundle,
and all other code arrives in wheels, which the review lists with their origin.

A `.pth` file runs only in a wheel. In an app's directory it is data, such as PyTorch's weights.
"""

from __future__ import annotations

import re
from collections.abc import Collection

_EXTENSION_MODULE = re.compile(r"([^./-]+/)*[^./-]+(\.[^./]+)?\.(so|pyd)")
_NAMED_EXTENSION = re.compile(r"(?:[^/]+/)*?([^./]+)(?:/__init__)?(?:\.[^./]+)?\.(?:so|pyd)")
_PACKAGE_METADATA = re.compile(r"[^/]*\.(dist|egg)-info/entry_points\.txt")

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
