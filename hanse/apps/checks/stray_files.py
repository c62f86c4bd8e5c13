"""Finds the JSON and YAML files that an app would carry although it never mentions them.

Such a file is often a sample of rows or a key. A bundle has every file of these kinds, as in Flower, and goes
to the hub and to every edge. Only a directory that is about to be packed is checked, never a stored app.
"""

from __future__ import annotations

import ast
import fnmatch
import json
import re
import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path, PurePosixPath
from typing import Any

from federation.api import sentences
from federation.apps import bundle
from hanse.common.session.errors import Refused

SUFFIXES = (".json", ".jsonl", ".yaml", ".yml")

_NO_PATHS = frozenset({"publisher", "fab-exclude"})
"""The keys in pyproject.toml whose values do not say that the app reads a file."""


def check(directory: Path, packed: bundle.Bundle) -> None:
    """Refuse an app with stray files. Raises: Refused."""
    if sentence := describe(directory, packed):
        raise Refused(sentence)


def describe(directory: Path, packed: bundle.Bundle) -> str:
    """Return the refusal, with the line that excludes the stray files; empty if there are none."""
    files = bundle.read(packed.data)
    if not (names := find(files)):
        return ""
    app_table = _read_project(files).get("tool", {}).get("flwr", {}).get("app", {})
    patterns = [*app_table.get("fab-exclude", ()), *map(bundle.to_pattern, names)]
    return (
        f"{directory} cannot go to a hub, because the hub and every edge would get "
        f"{sentences.listed([bundle.shown(name) for name in names])}, which the app never mentions. If the "
        f"app needs such a file, write its name into a comment in {bundle.PROJECT_FILE}. Otherwise set this "
        f"under [tool.flwr.app] there: fab-exclude = {json.dumps(patterns, ensure_ascii=False)}"
    )


def find(files: Mapping[str, bytes]) -> list[str]:
    """Return the files of which neither the source nor pyproject.toml mentions the name or a folder."""
    sources = [content for name, content in files.items() if name.endswith(".py")]
    text = b"\n".join([files[bundle.PROJECT_FILE], *sources]).decode(errors="replace")
    unnamed = [
        path
        for path in map(PurePosixPath, sorted(files))
        if path.suffix in SUFFIXES and not re.search(rf"(?<![\w.-]){re.escape(path.name)}(?![\w-])", text)
    ]
    if not unnamed:
        return []
    strings = [*_list_values(_read_project(files).get("tool", {}))]
    strings += [string for source in sources for string in _list_strings(source)]
    words = {word for string in strings for word in _split_paths(string)}
    # The name of a package also occurs in a logger's name or in build settings.
    words -= {PurePosixPath(name).parent.name for name in files if name.endswith(".py")}
    # A pattern such as site*.json counts, but one that matches every file of a kind does not.
    patterns = [word for word in words if word.endswith(SUFFIXES) and word.rpartition(".")[0].strip("*")]
    return [
        str(path)
        for path in unnamed
        if words.isdisjoint(path.parent.parts)
        and not any(fnmatch.fnmatchcase(path.name, pattern) for pattern in patterns)
    ]


def _split_paths(string: str) -> Iterator[str]:
    """Yield the parts of a path, or of the paths in a command line. A sentence has none."""
    tokens = string.split()
    for token in tokens:
        if len(tokens) == 1 or "/" in token:
            yield from re.split(r"[/\\=]", token)


def _read_project(files: Mapping[str, bytes]) -> dict[str, Any]:
    return tomllib.loads(files[bundle.PROJECT_FILE].decode("utf-8-sig"))


def _list_values(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, list):
        for element in value:
            yield from _list_values(element)
    elif isinstance(value, dict):
        yield from _list_values([child for key, child in value.items() if key not in _NO_PATHS])


def _list_strings(source: bytes) -> Iterator[str]:
    """Yield the strings of a module that may be paths, which excludes keys such as node_config["data"]."""
    try:
        nodes = list(ast.walk(ast.parse(source)))
    except (SyntaxError, ValueError, RecursionError):
        return
    keys: set[ast.AST | None] = set()
    for node in nodes:  # a node comes before its children
        match node:
            case ast.Subscript(slice=key) | ast.Call(func=ast.Attribute(attr="get"), args=[key, *_]):
                keys.add(key)
            case ast.Dict():
                keys.update(node.keys)
            case ast.keyword(arg="config_name", value=ast.Constant(value=str(stem))):  # Hydra adds the suffix
                yield f"{stem}.yaml"
            case ast.JoinedStr(values=parts):
                yield "".join(str(part.value) if isinstance(part, ast.Constant) else "*" for part in parts)
            case ast.Constant(value=str(string)) if node not in keys:
                yield string
