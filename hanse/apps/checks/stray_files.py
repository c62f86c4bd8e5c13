"""Finds the JSON, YAML and TOML files that an app would carry although it never mentions them.

Such a file is often a sample of rows or a key. A bundle has every file of these kinds, as in Flower, and goes
to the hub and to every edge. Only a directory that is about to be packed is checked, never a stored app.
"""

from __future__ import annotations

import ast
import collections
import fnmatch
import json
import re
import tomllib
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path, PurePosixPath
from typing import Any

from federation.api import sentences
from federation.apps import bundle
from hanse.common.session.errors import Refused

SUFFIXES = (".json", ".jsonl", ".yaml", ".yml", ".toml")

_SETTINGS_OF_TOOLS = re.compile(
    r"(pyproject(\.original)?|pylock(\.[^.]+)?|hanse-partition|\.?(bandit|black|book|bumpversion|cargo|cliff"
    r"|clippy|cog|committed|coveragerc|cspell|cz|deny|gitleaks|hatch|isort|lefthook|lychee|mdformat|mise|mypy"
    r"|osv-scanner|pdm|pixi|poetry|prek|pylintrc|pyrefly|pyrightconfig|pytest|reuse|ruff|rumdl|rust-toolchain"
    r"|rustfmt|tach|taplo|tombi|towncrier|tox|treefmt|ty|_?typos|uv|zensical))\.toml",
    re.IGNORECASE,
)
_END_OF_NAME = re.compile(rf"(?:{'|'.join(map(re.escape, SUFFIXES))})(?![\w-])")
_WILDCARD = re.compile(r"[*?\[{%]")
_PLACEHOLDER = re.compile(r"%[A-Z_]+%|%(\(\w+\))?[\d.-]*[a-z]|\$\w+|\}")
"""%ROOT%, %s, $ROOT, or the end of {root}."""
_LONGEST_PATH_CHARACTERS = 300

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
    candidates = [
        path
        for path in map(PurePosixPath, sorted(files))
        if path.suffix in SUFFIXES and not _SETTINGS_OF_TOOLS.fullmatch(path.name)
    ]
    sources = [content for name, content in files.items() if name.endswith(".py")]
    text = b"\n".join([files[bundle.PROJECT_FILE], *sources]).decode(errors="replace")
    named = set(_list_named(text, candidates))
    if not (unnamed := [path for path in candidates if path not in named]):
        return []
    folders = {part for path in candidates for part in path.parent.parts}
    # Parsing is the slow part, and most modules have nothing that could be a path to these files.
    signs = re.compile("|".join(map(re.escape, (*folders, *SUFFIXES, "config_name"))).encode())
    strings = [*_list_values(_read_project(files).get("tool", {}))]
    strings += [string for source in filter(signs.search, sources) for string in _list_strings(source)]
    paths = [parts for string in set(strings) for parts in _split_paths(string, folders)]
    named.update(_list_named("\n".join(strings), candidates))
    named_folders = {_find_folder(parts, folders) for parts in paths}
    # The name of a package also occurs in a logger's name or in build settings.
    named_folders -= {PurePosixPath(name).parent.name for name in files if name.endswith(".py")}
    # A pattern such as site*.json counts, but one that matches every file of a kind does not.
    patterns = {
        name
        for *_, name in paths
        if name.endswith(SUFFIXES) and _WILDCARD.search(name) and name.rpartition(".")[0].strip("*")
    }
    # The app may add the suffix to a path such as configs/resnet.v2.
    ends = {tuple(parts[-2:]) for parts in paths}
    return [
        str(path)
        for path in unnamed
        if path not in named
        and (path.parent.name, path.stem) not in ends
        and named_folders.isdisjoint(path.parent.parts)
        and not any(fnmatch.fnmatchcase(path.name, pattern) for pattern in patterns)
    ]


def _list_named(text: str, candidates: Collection[PurePosixPath]) -> Iterator[PurePosixPath]:
    """Yield the files whose names a text has. It is read once, however many files there are."""
    by_name = collections.defaultdict(list)
    for path in candidates:
        by_name[path.name].append(path)
    lengths = set(map(len, by_name))
    for suffix in _END_OF_NAME.finditer(text):
        window = text[max(suffix.end() - _LONGEST_PATH_CHARACTERS, 0) : suffix.end()]
        for before, name in ((window[:-length], window[-length:]) for length in lengths):
            if name in by_name:
                yield from _choose_meant(by_name[name], _PLACEHOLDER.sub("*", before))


def _choose_meant(namesakes: list[PurePosixPath], before: str) -> list[PurePosixPath]:
    """Return the files that best match the text before their name, in which * stands for what is unknown.

    The start of either path may be missing.
    """
    if re.fullmatch(r"[\w.-]", before[-1:]):  # the end of a longer name
        return []
    written = re.split(r"[^\w./\\-]", before)[-1]
    folders = re.findall(r"[^/\\]*[^./\\][^/\\]*", written)
    lead = before.removesuffix(written)
    # The first folder may be incomplete, as in f"{site}_config", site + "_config" and "model config".
    may_be_cut = bool(folders) and written.startswith(folders[0])
    has_unknown_start = lead.endswith("*") or written.startswith(("_", "-"))
    ranks = {}
    for path in namesakes:
        actual, start = list(path.parent.parts), ""
        if may_be_cut and len(actual) >= len(folders) and actual[-len(folders)].endswith(folders[0]):
            start = actual[-len(folders)].removesuffix(folders[0])
            if has_unknown_start or lead.endswith(start):
                actual[-len(folders)] = folders[0]
        depth = min(len(actual), len(folders))
        if actual[::-1][:depth] == folders[::-1][:depth]:
            ranks[path] = (depth, 0 if has_unknown_start else len(start))
    best = max(ranks.values(), default=None)
    return [path for path, rank in ranks.items() if rank == best]


def _find_folder(parts: list[str], folders: Collection[str]) -> str:
    """Return the innermost of these folders in a path; empty if the path leads to one file."""
    while parts[1:] and _WILDCARD.match(parts[0]):  # as in f"{root}/config/model.yaml"
        parts = parts[1:]
    if _is_file_name(parts[-1]) and parts[-1] not in folders and not any(map(_WILDCARD.search, parts)):
        return ""
    return next((part for part in reversed(parts) if part in folders), "")


def _is_file_name(text: str) -> bool:
    return bool(PurePosixPath(text).suffix)


def _split_paths(string: str, folders: Collection[str]) -> Iterator[list[str]]:
    """Yield the parts of a path, or of each path in a command line. A sentence has none."""
    has_folder_with_space = any(" " in part and part in folders for part in re.split(r"[/\\]", string))
    tokens = [string] if has_folder_with_space else string.split()
    for token in tokens:
        if len(tokens) == 1 or "/" in token:
            yield from (re.split(r"[/\\]", path) for path in token.split("="))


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
    consumed: set[ast.AST | None] = set()
    for node in nodes:  # a node comes before its children
        match node:
            case ast.Subscript(slice=key) | ast.Call(func=ast.Attribute(attr="get"), args=[key, *_]):
                consumed.add(key)
            case ast.Dict():
                consumed.update(node.keys)
            case ast.keyword(arg="config_name", value=ast.Constant(value=str(stem))):  # Hydra adds the suffix
                yield f"{stem}.yaml"
            case ast.JoinedStr() | ast.BinOp() | ast.Call() if node not in consumed:
                yield _join(node, consumed)
            case ast.Constant(value=str(string)) if node not in consumed:
                yield string


def _join(node: ast.AST, consumed: set[ast.AST | None]) -> str:
    """Return the path that an expression builds, with * for what is unknown. consumed: gets its pieces."""
    pieces: list[ast.expr]
    match node:
        case ast.Constant(value=str(string)):
            return string
        case ast.JoinedStr(values=pieces):
            separator = ""
        case ast.BinOp(left=left, op=ast.Div(), right=right):
            pieces, separator = [left, right], "/"
        case ast.Call(func=ast.Name(id="Path" | "join") | ast.Attribute(attr="Path" | "join" | "joinpath")):
            pieces, separator = node.args, "/"
        case _:
            return "*"
    consumed.update(pieces)
    return separator.join(_join(piece, consumed) for piece in pieces)
