"""Proposes the command line of a script. All of it is a guess by names."""

from __future__ import annotations

import dataclasses
import posixpath
import re
import shlex
from collections.abc import Sequence

from federation.apps import config
from hanse.apps.importer import inputs
from hanse.apps.importer import sources as project_sources
from hanse.apps.importer.sources import Source

_PARTY = "(partition|client|node|site|hospital|bank|device|user|worker|shard)"
NUMBER_OF_A_PARTY = re.compile(rf"{_PARTY}-?(id|idx|index|num|number|no)")
_CLIENT_NUMBER = re.compile(
    rf"{NUMBER_OF_A_PARTY.pattern}|partition|client|site|hospital|[cp]?id|idx|index|rank|argument-1"
)
_CLIENT_COUNT = re.compile(rf"((num|n|nb|number-of|total|min|min-available)-?)?{_PARTY}s")
_NUMBER_OR_COUNT = re.compile(rf"{_PARTY}-?(num|number)|client")
_DESCRIBES_COUNT = re.compile(rf"(the-)?(total-)?((number|num|count)-of|how-many)-((?!the-)\w+-)?{_PARTY}s\b")
_ROUNDS = re.compile(r"((num|n|nb|total)-?)?((server|fl)-)?rounds")
_DATA = re.compile(r"data(set)?(-(dir|path|root|folder))?")
_ANY_PORT = 8080
"""For an argument that only goes into the server's address. It also passes for a host."""
_PLACEHOLDERS_BY_TYPE: dict[str, config.Value] = {"int": 2, "float": 0.1}
"""For a number without a default. An override must be of its default's kind, so a string would not do."""


@dataclasses.dataclass
class CommandLine:
    """Holds a proposed command line.

    run_config: the values that it names. unknown: those for which the script has no default.
    """

    text: str = ""
    run_config: config.RunConfig = dataclasses.field(default_factory=dict)
    unknown: list[str] = dataclasses.field(default_factory=list)


def propose(
    script: Source, sources: Sequence[Source], *, working_directory: str, is_client: bool
) -> CommandLine:
    """Return the command line of a script. working_directory: within the project; empty for its root."""
    command, variables, arguments = CommandLine(), list[str](), list[str]()
    script_inputs = inputs.find(script)
    for script_input in script_inputs:
        words = variables if script_input.is_variable else arguments
        if script_input.is_address:
            if script_input.is_required:
                words.append(script_input.format(shlex.quote(str(script_input.example or _ANY_PORT))))
            continue
        name = _name_in_node_config(script_input, script_inputs) if is_client else ""
        if not name and (script_input.is_required or (not is_client and _is_worth_setting(script_input))):
            name = _add_to_run_config(command, script_input)
        if name:
            words.append(script_input.format(f"{{{name}}}"))
    start = working_directory or "."
    if import_path := _find_import_path(script, sources):
        entries = ":".join(posixpath.relpath(entry or ".", start) for entry in import_path)
        variables.append(f"PYTHONPATH={shlex.quote(entries)}")
    if working_directory:
        program = shlex.quote(posixpath.relpath(script.path, start))
        variables.insert(0, f"cd {shlex.quote(working_directory)} &&")
    elif imports_from_root(script, sources):
        program = f"-m {script.module}"
    else:
        program = shlex.quote(script.path)
    command.text = " ".join([*variables, program, *arguments])
    return command


def _name_in_node_config(script_input: inputs.Input, script_inputs: Sequence[inputs.Input]) -> str:
    """Return the value of an edge's node config that a client's input stands for; empty if there is none."""
    if script_input.is_required and _DATA.fullmatch(script_input.key):
        return "data"
    if not _accepts_integer(script_input):
        return ""
    if _counts_clients(script_input, script_inputs):
        return "num-partitions"
    positions = (
        other
        for other in script_inputs
        if other.key.startswith("argument-")
        and not other.is_address
        and not _counts_clients(other, script_inputs)
    )
    is_first_number = script_input.type_name == "int" and script_input == next(positions, None)
    if _CLIENT_NUMBER.fullmatch(script_input.key) or is_first_number:
        counts_from_one = script_input.example == 1
        return "partition-id+1" if counts_from_one else "partition-id"
    return ""


def _accepts_integer(script_input: inputs.Input) -> bool:
    """`--partition iid` names a scheme. `--client-id alice` takes any text, unless it has choices."""
    if script_input.example in (None, "") or str(script_input.example).lstrip("-").isdecimal():
        return script_input.type_name != "float"
    return script_input.key.endswith("id") and not script_input.has_choices


def _counts_clients(script_input: inputs.Input, script_inputs: Sequence[inputs.Input]) -> bool:
    """`--client_num` can be a count or an index. Its help, its default and the other inputs decide."""
    if _CLIENT_COUNT.fullmatch(script_input.key):
        return True
    description = re.sub(r"[\W_]+", "-", script_input.description).lower()
    if script_input.key.startswith("argument-"):
        return bool(_CLIENT_COUNT.fullmatch(description))
    if _CLIENT_NUMBER.fullmatch(script_input.key) and _DESCRIBES_COUNT.match(description):
        return True
    if not _NUMBER_OR_COUNT.fullmatch(script_input.key):
        return False
    has_other_index = any(
        _CLIENT_NUMBER.fullmatch(other.key) and not _NUMBER_OR_COUNT.fullmatch(other.key)
        for other in filter(_accepts_integer, script_inputs)
    )
    return has_other_index or (isinstance(script_input.example, int) and script_input.example > 1)


def _is_worth_setting(optional: inputs.Input) -> bool:
    """Users change the numbers of rounds and of clients, so the run config gets them."""
    is_count = _ROUNDS.fullmatch(optional.key) or _CLIENT_COUNT.fullmatch(optional.key)
    return bool(is_count) and optional.example is not None


def _add_to_run_config(command: CommandLine, script_input: inputs.Input) -> str:
    name = "num-server-rounds" if _ROUNDS.fullmatch(script_input.key) else script_input.key
    if script_input.example is None:
        command.run_config[name] = _PLACEHOLDERS_BY_TYPE.get(script_input.type_name, "")
        command.unknown.append(name)
    else:
        command.run_config[name] = script_input.example
    return name


def imports_from_root(script: Source, sources: Sequence[Source]) -> bool:
    """Whether a script in a directory imports from the project's root, which only `-m` puts on the path."""
    if not script.directory:
        return False
    has_relative_import = any(statement.full_name.startswith(".") for statement in script.imports)
    only_at_root = _list_modules("", sources) - _list_modules(script.directory, sources)
    return has_relative_import or not only_at_root.isdisjoint(script.imported_packages)


def _find_import_path(script: Source, sources: Sequence[Source]) -> list[str]:
    """Return the further directories that hold modules which the script imports.

    The author has them in PYTHONPATH, or a Dockerfile copies them. A module in two places stays undecided.
    """
    used = project_sources.follow_imports([script], sources)
    imported = {package for source in used for package in source.imported_packages}
    reachable = _list_modules("", sources) | _list_modules(script.directory, sources)
    import_path = set()
    for module in imported - reachable:
        places = {
            source.path.removesuffix(ending)
            for source in sources
            for ending in (f"/{module}.py", f"/{module}/__init__.py")
            if source.path.endswith(ending)
        }
        if len(places) == 1 and not project_sources.is_library(module):
            import_path |= places
    return sorted(import_path)


def _list_modules(directory: str, sources: Sequence[Source]) -> set[str]:
    """Return the top-level modules and packages that a directory of the project offers."""
    prefix = f"{directory}/" if directory else ""
    paths = (source.path.removeprefix(prefix) for source in sources if source.path.startswith(prefix))
    return {path.partition("/")[0].removesuffix(".py") for path in paths}
