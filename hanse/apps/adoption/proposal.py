"""Proposes the `pyproject.toml` that makes a project an app, with a note for each guess."""

from __future__ import annotations

import ast
import contextlib
import dataclasses
import re
from collections.abc import Sequence
from pathlib import Path, PurePosixPath
from typing import Any

import tomli_w

from federation.api import sentences
from federation.apps import bundle, config, errors
from hanse.apps.adoption import commands, removed_api, requirements
from hanse.apps.adoption import sources as project_sources
from hanse.apps.adoption.sources import Source

ORIGINAL_PROJECT = "pyproject.original.toml"
"""The new name of a `pyproject.toml` that describes no app."""

_DATA_FILE = re.compile(
    r".+\.(csv|tsv|parquet|xlsx?|np[yz]|h5|mat|arff|data|png|jpe?g)(\.gz)?", re.IGNORECASE
)
_DATA_DIRECTORY = re.compile(r"data(sets?)?", re.IGNORECASE)

_HEADER = "# `hanse new` wrote this file, and guessed its values. The other files are unchanged.\n"
_IGNORED = (
    "Hanse makes all connections, so it ignores the scripts' addresses, certificates and client_resources"
)


@dataclasses.dataclass
class Proposal:
    """How a directory becomes an app.

    directory: the app's, which may be below the one that the user has named.
    project: the tables of a new `pyproject.toml`; empty if the app has its own.
    edges: how many clients the app asks for; None if it does not say.
    server_reads_data: whether the server's script names the path in `data_at` too.
    """

    directory: Path
    project: dict[str, Any] = dataclasses.field(default_factory=dict)
    notes: list[str] = dataclasses.field(default_factory=list)
    edges: int | None = None
    data_at: str = ""
    server_reads_data: bool = False

    def write(self, copy: Path) -> None:
        """Write the new `pyproject.toml` into a copy of the directory. Raises: OSError."""
        if self.project:
            with contextlib.suppress(FileNotFoundError):
                (copy / config.PROJECT_FILE).rename(copy / ORIGINAL_PROJECT)
            (copy / config.PROJECT_FILE).write_text(_HEADER + tomli_w.dumps(self.project), "utf-8")


def make(directory: Path, name: str) -> Proposal:
    """Find the app in a directory. name: for an app that has none. Raises: AppError, OSError."""
    try:
        config.client_app(config.load(directory))
    except (errors.NoProject, errors.NoComponents) as error:
        if proposal := _of_subdirectory(directory) or _of_code(directory, name):
            return proposal
        raise errors.NoProject(
            f"{error}; no Python file there makes a ClientApp, or calls start_client or start_simulation"
        ) from error
    return Proposal(directory, edges=_count_supernodes(directory))


def _of_subdirectory(directory: Path) -> Proposal | None:
    apps = []
    for file in (path for path in project_sources.walk(directory) if path.name == config.PROJECT_FILE):
        with contextlib.suppress(errors.AppError):
            config.client_app(config.load(file.parent))
            apps.append(file.parent)
    if len(apps) > 1:
        raise errors.NoProject(f"it has several apps; name one: {sentences.listed(list(map(str, apps)))}")
    return (
        Proposal(apps[0], notes=[f"the app is in {apps[0]}"], edges=_count_supernodes(apps[0]))
        if apps
        else None
    )


def _count_supernodes(directory: Path) -> int | None:
    """Return `num-supernodes` of the default federation, or else of the first that has one."""
    federations = (
        config.read_project(directory / config.PROJECT_FILE)["tool"].get("flwr", {}).get("federations")
    )
    if isinstance(federations, dict):
        for federation in (federations.get(str(federations.get("default"))), *federations.values()):
            match federation:
                case {"options": {"num-supernodes": int(count)}} if count > 0:
                    return count
    return None


def _of_code(directory: Path, name: str) -> Proposal | None:
    sources, proposal = project_sources.read(directory), Proposal(directory)
    entry_points = _add_components(proposal, sources) or _add_scripts(proposal, sources)
    if not entry_points:
        return None
    used = project_sources.follow_imports(entry_points, sources)
    beside = directory / entry_points[0].path
    listing = beside.parent if beside.with_name(requirements.FILE).is_file() else directory
    dependencies, notes = requirements.find(listing, project_sources.find_packages(used, sources))
    about = {"name": name, "version": "1.0.0", "dependencies": dependencies}
    proposal.project = {"project": about, **proposal.project}
    proposal.notes += [*notes, *removed_api.find(used)]
    if (directory / config.PROJECT_FILE).exists():
        proposal.notes.append(f"its own {config.PROJECT_FILE} names no app, and is now {ORIGINAL_PROJECT}")
    return proposal


def _add_components(proposal: Proposal, sources: Sequence[Source]) -> list[Source]:
    """Name the ServerApp and the ClientApp that modules create. Return these modules."""
    components: dict[str, str] = {}
    modules = []
    for kind in ("ServerApp", "ClientApp"):
        for source, statement in ((file, node) for file in sources for node in file.tree.body):
            match statement:
                case ast.Assign(targets=[ast.Name(id=variable)], value=ast.Call(func=function)):
                    if re.fullmatch(rf"flwr\..*\.{kind}", source.resolve(function)):
                        is_below_src = not any(full.startswith("src.") for _, full, _ in source.imports)
                        module = source.module.removeprefix("src." if is_below_src else "")
                        components[kind.lower()] = f"{module}:{variable}"
                        modules.append(source)
                        break
    if len(components) < 2 and (
        "clientapp" not in components or commands.find_scripts(commands.SERVER, sources)
    ):
        return []
    app: dict[str, Any] = {"components": components}
    if (proposal.directory / config.PROJECT_FILE).exists():
        app["config"] = config.load(proposal.directory, needs_component=False).defaults
    proposal.project = {"tool": {"flwr": {"app": app}}}
    proposal.notes.append(f"no component was named, so Hanse has guessed {' and '.join(components.values())}")
    return modules


def _add_scripts(proposal: Proposal, sources: Sequence[Source]) -> list[Source]:
    """Propose the command lines. Return their scripts."""
    candidates = {
        "server": commands.find_scripts(commands.SERVER, sources),
        "client": commands.find_scripts(commands.CLIENT, sources),
    }
    if not all(candidates.values()):
        candidates = {"server": commands.find_scripts(commands.SIMULATION, sources)}
    if not candidates["server"]:
        return []
    table: dict[str, Any] = {}
    run_config: config.RunConfig = {}
    for side, (script, *alternatives) in candidates.items():
        command = commands.propose(script, sources, is_client=side == "client")
        table[side], run_config = command.text, command.run_config | run_config
        paths = [source.path for source in alternatives]
        also = f" (or {sentences.listed(paths, 3)})" if paths else ""
        unknown = f"; give {sentences.listed(command.unknown)} a value there" if command.unknown else ""
        proposal.notes.append(f'{config.PROJECT_FILE} has a guess: {side} = "{command.text}"{also}{unknown}')
    scripts = [script for script, *_ in candidates.values()]
    of_server, of_client = (project_sources.follow_imports([scripts[side]], sources) for side in (0, -1))
    proposal.edges = commands.count_clients(of_server, proposal.directory)
    proposal.data_at = _find_data(proposal.directory, of_client)
    proposal.server_reads_data = proposal.data_at in _find_paths(of_server)
    if directories := _find_directories(proposal, [*of_server, *of_client], sources):
        table["directories"] = directories
    own = ({"data-at": proposal.data_at} if proposal.data_at else {}) | {"scripts": table}
    proposal.project = {"tool": {"flwr": {"app": {"config": run_config}}, "hanse": own}}
    proposal.notes.append(_IGNORED)
    return scripts


def _find_paths(used: Sequence[Source]) -> list[str]:
    """Return the first part of each text that may be a relative path."""
    paths = (
        PurePosixPath(text)
        for source in used
        for text in source.texts
        if not bundle.why_unsafe(text.strip("./"))
    )
    return [path.parts[0] for path in paths if path.parts and path.parts[0] not in ("/", "..")]


def _find_data(directory: Path, used: Sequence[Source]) -> str:
    """Return the directory or file from which the client seems to read its data; empty if there is none."""
    paths = [path.relative_to(directory) for path in project_sources.walk(directory)]
    with_data = {path.parts[0] for path in paths if _DATA_FILE.fullmatch(path.name)}
    named = _find_paths(used)
    missing = {
        text.removeprefix("./").partition("/")[0] for source in used for text in source.texts if "/" in text
    }
    usual = [name for name in named if _DATA_DIRECTORY.fullmatch(name) and name in with_data | missing]
    return next(iter(usual or [name for name in named if name in with_data]), "")


def _find_directories(proposal: Proposal, used: Sequence[Source], sources: Sequence[Source]) -> list[str]:
    """Return the directories without code that the scripts name, such as one for their results."""
    with_code = {source.path.partition("/")[0] for source in sources} | {proposal.data_at}
    return sorted(name for name in set(_find_paths(used)) - with_code if (proposal.directory / name).is_dir())
