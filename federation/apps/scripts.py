"""Reads the command lines of an app that consists of Flower scripts, and fills in their values. Pure.

    [tool.hanse.scripts]
    server = "server.py --rounds {num-server-rounds}"
    client = "SITE={partition-id} -m study.client --data {data}"
    directories = ["results"]

A command line is what follows `python`, after any variables. No shell reads it. `federation.flower.scripts`
runs it.
"""

from __future__ import annotations

import dataclasses
import re
import shlex
from collections.abc import Container, Mapping
from typing import Any

from federation.apps import errors

TABLE = "[tool.hanse.scripts]"

SERVER_APP, CLIENT_APP = "<scripts>:server", "<scripts>:client"
"""How messages and plans name the components of such an app. Nothing imports these references."""

_PLACEHOLDER = re.compile(r"\{([\w.-]+)(?:\+(\d{1,9}))?\}")
_VARIABLE = re.compile(r"[A-Za-z_]\w*=")
_MODULE = re.compile(r"\w+(\.\w+)*")


@dataclasses.dataclass(frozen=True)
class Command:
    """One command line. program: a file of the app, or the name of its module after `-m`."""

    text: str
    variables: Mapping[str, str]
    program: str
    is_module: bool
    arguments: tuple[str, ...]

    @property
    def placeholders(self) -> set[str]:
        return {name for name, _ in _PLACEHOLDER.findall(self.text)}

    def find_file(self, files: Container[str]) -> str:
        """Return which of the app's files the command runs, or raise InvalidProject.

        An installed module never counts: it could run code from an argument, which no owner has read.
        """
        stem = self.program.replace(".", "/")
        for name in (f"{stem}/__main__.py", f"{stem}.py") if self.is_module else (self.program,):
            if name in files:
                return name
        raise errors.InvalidProject(f"{TABLE} runs {self.program}, which is none of the app's packed files")

    def fill(self, values: Mapping[str, Any]) -> Command:
        """Replace `{name}` and `{name+1}`, or raise InvalidProject. A value never becomes two arguments."""

        def value_of(match: re.Match[str]) -> str:
            name, offset = match.groups()
            if name not in values:
                raise errors.InvalidProject(
                    f"`{self.text}` in {TABLE} needs {name}; add it to [tool.flwr.app.config], or for a "
                    "client to spec.nodeConfig of the EdgeDataset"
                )
            if offset and not isinstance(values[name], int):
                raise errors.InvalidProject(f"`{self.text}` in {TABLE} adds to {name}, which is no integer")
            return str(values[name] + int(offset) if offset else values[name])

        return dataclasses.replace(
            self,
            variables={name: _PLACEHOLDER.sub(value_of, value) for name, value in self.variables.items()},
            arguments=tuple(_PLACEHOLDER.sub(value_of, argument) for argument in self.arguments),
        )


@dataclasses.dataclass(frozen=True)
class Scripts:
    """The table of an app.

    server: None if spec.strategy takes its place.
    directories: those that the scripts expect to exist. A bundle has no empty ones.
    """

    server: Command | None
    client: Command
    directories: tuple[str, ...] = ()


def parse(table: Mapping[str, Any]) -> Scripts:
    """Read the table, or raise InvalidProject. Without `client`, the edges run the server's command."""
    if unknown := sorted(table.keys() - {"server", "client", "directories"}):
        raise errors.InvalidProject(f"{TABLE} has {unknown[0]!r}; it takes server, client and directories")
    server = _parse_command(table["server"], "server") if "server" in table else None
    client = _parse_command(table["client"], "client") if "client" in table else server
    if client is None:
        raise errors.InvalidProject(f'{TABLE} has no command; add one, as in client = "client.py"')
    directories = table.get("directories", [])
    if not isinstance(directories, list):
        raise errors.InvalidProject(f'directories in {TABLE} must be a list, such as ["results"]')
    return Scripts(server, client, tuple(parse_path(path, f"directories in {TABLE}") for path in directories))


def parse_path(path: object, setting: str) -> str:
    """Return a path within the app in its shortest form, or raise InvalidProject."""
    parts = [part for part in str(path).split("/") if part not in ("", ".")]
    if not isinstance(path, str) or not path or not path.isprintable() or path[0] == "/" or ".." in parts:
        raise errors.InvalidProject(f"{setting} has {path!r}, and needs a path within the app's directory")
    return "/".join(parts) or "."


def _parse_command(text: object, key: str) -> Command:
    try:
        words = shlex.split(text) if isinstance(text, str) and text.isprintable() else []
    except ValueError as error:
        raise errors.InvalidProject(f"{key} in {TABLE} cannot be read: {str(error).lower()}") from error
    variables = {}
    while words and _VARIABLE.match(words[0]):
        name, _, variables[name] = words.pop(0).partition("=")
    match words[1:] if words[:1] in (["python"], ["python3"]) else words:
        case ["-m", module, *arguments] if _MODULE.fullmatch(module):
            return Command(str(text), variables, module, is_module=True, arguments=tuple(arguments))
        case [file, *arguments] if file.endswith(".py") and not _PLACEHOLDER.search(file):
            file = parse_path(file, f"{key} in {TABLE}")
            return Command(str(text), variables, file, is_module=False, arguments=tuple(arguments))
    raise errors.InvalidProject(
        f'{key} in {TABLE} is {text!r}; write what follows `python`, as in "{key}.py --rounds 3" or '
        f'"-m study.{key}"'
    )
