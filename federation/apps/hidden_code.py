"""Finds files that Python could import although a review does not show them as source. Pure.

An app's directory comes first on the import path. There, `clipping/__init__.pyc` is imported in place of
`clipping.py`, and `numpy.so` in place of the package. So an app's own code is Python source in its bundle,
and all other code arrives in wheels, which the review lists with their origin.

A `.pth` file runs only in a wheel. In an app's directory it is data, such as PyTorch's weights.
"""

from __future__ import annotations

import re

_EXTENSION_MODULE = re.compile(r"([^./-]+/)*[^./-]+(\.[^./]+)?\.(so|pyd)")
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
