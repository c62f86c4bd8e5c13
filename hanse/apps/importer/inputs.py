"""Finds the arguments and environment variables that a script reads, and how many clients a server wants."""

from __future__ import annotations

import ast
import dataclasses
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from federation.apps import config
from hanse.apps.importer import addresses, entry_points
from hanse.apps.importer import sources as project_sources
from hanse.apps.importer.sources import Source, read_keywords, read_literal

_NUMBER_TYPES = ("int", "float")
_GET_VARIABLE = r"os\.(getenv|environ\.get)"
_MAXIMUM_ARGUMENTS = 20
"""A script that reads `sys.argv[1000]` does not get a command line of that length."""
_NUMBER_IN_YAML = re.compile(r"^ *(\w+): *(\d+) *(?:#|$)", re.MULTILINE)


@dataclasses.dataclass(frozen=True)
class Input:
    """An argument or an environment variable that a script reads.

    name: as in `--rounds`, `EPOCHS` or `argument-1`. example: its default, or its first choice.
    type_name: `int` or `float` if the script converts it.
    is_address: the script uses it only for the server's address.
    description: its help text, or the variable that gets an item of `sys.argv`.
    """

    name: str
    is_required: bool
    is_variable: bool = False
    example: config.Value | None = None
    type_name: str = ""
    is_address: bool = False
    has_choices: bool = False
    description: str = ""

    @property
    def key(self) -> str:
        """The name as a run config writes it: `--num_rounds` becomes `num-rounds`."""
        return re.sub(r"\W+|_", "-", self.name).strip("-").lower()

    def format(self, value: str) -> str:
        """Return how a command line gives it this value."""
        if self.is_variable:
            return f"{self.name}={value}"
        return f"{self.name} {value}" if self.name.startswith("-") else value


def find(script: Source) -> list[Input]:
    every_use = (*_find_options(script), *_find_variables(script), *_find_positions(script))
    return [
        dataclasses.replace(use, is_address=addresses.go_only_into_address(script, _find_reads(script, use)))
        for use in {use.name: use for use in every_use}.values()
    ]


def _find_reads(script: Source, script_input: Input) -> list[ast.AST]:
    """Return the expressions that have an input's value."""
    name = script_input.name
    if script_input.is_variable:
        calls = script.find_calls(_GET_VARIABLE)
        items = (node for node, key in _find_items(script, "os.environ") if key == name)
        return [*items, *(call for call in calls if call.args and read_literal(call.args[0]) == name)]
    items = (node for node, key in _find_items(script, "sys.argv") if f"argument-{key}" == name)
    attribute = name.lstrip("-").replace("-", "_")
    return [
        *items,
        *(node for node in script.nodes if isinstance(node, ast.Attribute) and node.attr == attribute),
    ]


def _find_options(script: Source) -> Iterator[Input]:
    """Yield what the script declares to argparse. A flag without a value keeps its default."""
    for call in script.find_calls(r".*\.add_argument"):
        names = [name for name in map(read_literal, call.args) if isinstance(name, str)]
        keywords = read_keywords(call)
        options = {name: read_literal(value) for name, value in keywords.items()}
        if not names or "action" in options:
            continue
        name, example, choices = max(names, key=len), options.get("default"), options.get("choices")
        if example is None and isinstance(choices, list | tuple) and choices:
            example = choices[0]
        if name.startswith("-"):
            is_required = bool(options.get("required"))
        else:
            is_required = options.get("nargs") not in ("?", "*")
        yield Input(
            name,
            is_required,
            example=example if isinstance(example, int | float | str) else None,
            type_name=script.resolve(keywords["type"]) if "type" in keywords else "",
            has_choices="choices" in keywords,
            description=str(options.get("help") or ""),
        )


def _find_variables(script: Source) -> Iterator[Input]:
    types = _find_conversions(script)
    for call in script.find_calls(_GET_VARIABLE):
        name = read_literal(call.args[0]) if call.args else None
        if isinstance(name, str) and name.isidentifier():
            has_default = len(call.args) > 1 or bool(call.keywords)
            default = _read_integer(read_literal(call.args[1])) if len(call.args) > 1 else None
            is_required = call in types and not has_default  # int(None) fails
            yield Input(name, is_required, is_variable=True, example=default, type_name=types.get(call, ""))
    for node, key in _find_items(script, "os.environ"):
        if isinstance(key, str) and key.isidentifier():
            yield Input(key, is_required=True, is_variable=True, type_name=types.get(node, ""))


def _find_positions(script: Source) -> Iterator[Input]:
    """Yield the items of `sys.argv`, up to the last that the script reads."""
    types, types_by_position = _find_conversions(script), dict[int, str]()
    for node, position in _find_items(script, "sys.argv"):
        if isinstance(position, int):
            types_by_position[position] = types.get(node) or types_by_position.get(position, "")
    last = min(max(types_by_position, default=0), _MAXIMUM_ARGUMENTS)
    for position in range(1, last + 1):
        yield Input(
            f"argument-{position}",
            is_required=True,
            type_name=types_by_position.get(position, ""),
            description=_find_variable_name(script, position),
        )


def _find_variable_name(script: Source, position: int) -> str:
    """Return NAME of `NAME = int(sys.argv[position])`; empty if there is no such line."""
    items = [node for node, key in _find_items(script, "sys.argv") if key == position]
    for node in script.nodes:
        match node:
            case ast.Assign([ast.Name(name)], ast.Call(ast.Name("int"), [item])) if item in items:
                return name
    return ""


def _find_items(script: Source, container: str) -> Iterator[tuple[ast.AST, object]]:
    """Yield each expression that reads `container[KEY]`, with its key."""
    for node in script.nodes:
        match node:
            case ast.Subscript(value=value, slice=key, ctx=ast.Load()) if script.resolve(value) == container:
                yield node, read_literal(key)


def _find_conversions(script: Source) -> dict[ast.AST, str]:
    """Return the expressions inside `int(...)` and `float(...)`, each with that type's name."""
    return {node: name for name in _NUMBER_TYPES for call in script.find_calls(name) for node in call.args}


def _read_integer(value: object) -> int | None:
    return int(str(value)) if re.fullmatch(r"[0-9]{1,9}", str(value)) else None


def count_clients(server_sources: Sequence[Source], directory: Path) -> int | None:
    """Return how many clients the server's files ask for; None if they do not say it plainly."""
    counts = _find_keywords(server_sources, entry_points.SIMULATION, ("num_clients", "num_supernodes"))
    if not counts:
        counts = _find_keywords(server_sources, ".*", ("min_available_clients", "min_fit_clients"))
    named_numbers = _find_named_numbers(server_sources, directory)
    return max(filter(None, (_evaluate(count, named_numbers) for count in counts)), default=None)


def _find_keywords(sources: Sequence[Source], function: str, keywords: Sequence[str]) -> list[ast.expr]:
    calls = (call for source in sources for call in source.find_calls(function))
    return [value for call in calls for name, value in read_keywords(call).items() if name in keywords]


def _evaluate(expression: ast.expr, named_numbers: dict[str, int]) -> int | None:
    """Look up `args.clients`, `cfg["clients"]` and `CLIENTS` by their last word. Arithmetic stays unknown."""
    words = re.findall(r"\w+", ast.unparse(expression))
    if not words or isinstance(expression, ast.BinOp):
        return None
    return _read_integer(words[-1]) or named_numbers.get(words[-1])


def _find_named_numbers(sources: Sequence[Source], directory: Path) -> dict[str, int]:
    """Return the integers that arguments, assignments and YAML files give to names. The first one counts."""
    pairs: list[tuple[str, object]] = []
    for source in sources:
        pairs += [(use.name.lstrip("-").replace("-", "_"), use.example) for use in find(source)]
        for node in source.nodes:
            if isinstance(node, ast.Assign | ast.AnnAssign):
                target = node.targets[0] if isinstance(node, ast.Assign) else node.target
                pairs.append((ast.unparse(target), read_literal(node.value)))
    for path in project_sources.walk(directory):
        if path.suffix in (".yaml", ".yml"):
            pairs += _NUMBER_IN_YAML.findall(path.read_text("utf-8", "replace"))
    return {name: number for name, value in reversed(pairs) if (number := _read_integer(value))}
