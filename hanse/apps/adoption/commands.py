"""Finds the scripts of server and client, and proposes their command lines. All of it is a guess by names."""

from __future__ import annotations

import ast
import dataclasses
import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from federation.apps import config
from hanse.apps.adoption import sources as project_sources
from hanse.apps.adoption.sources import Source, read_keywords, read_literal

SERVER = r"flwr\..*start_server"
CLIENT = r"flwr\..*start(_numpy)?_client"
SIMULATION = r"flwr\..*start_simulation"

_PARTY = "(partition|client|node|site|hospital|bank|device|user|worker|shard)"
_ID = re.compile(
    rf"{_PARTY}-?(id|idx|index|num|number|no)|partition|client|site|hospital|[cp]?id|idx|index|rank"
)
_COUNT = re.compile(rf"((num|n|nb|number-of|total|min|min-available)-?)?{_PARTY}s")
_ROUNDS = re.compile(r"((num|n|nb|total)-?)?((server|fl)-)?rounds")
_DATA = re.compile(r"data(set)?(-(dir|path|root|folder))?")
_SETUP = ("logging", "warnings", "sys", "os")
"""Calls of these modules at the top of a file do not make it a script."""
_GUESSES: dict[str, config.Value] = {"int": 2, "float": 0.1}
"""For a number without a default. An override must be of its default's kind, so a text would not do."""


@dataclasses.dataclass(frozen=True)
class _Input:
    """An argument or a variable that a script reads. form: how it is written, with {} for its value."""

    name: str
    form: str
    is_required: bool
    example: config.Value | None = None
    type_name: str = ""

    @property
    def key(self) -> str:
        return re.sub(r"\W+|_", "-", self.name).strip("-").lower()


@dataclasses.dataclass
class Proposal:
    """A command line. run_config: the values that it names. unknown: those for which nothing was found."""

    text: str = ""
    run_config: config.RunConfig = dataclasses.field(default_factory=dict)
    unknown: list[str] = dataclasses.field(default_factory=list)


def find_scripts(start_function: str, sources: Sequence[Source]) -> list[Source]:
    """Return the scripts that reach a call of the function, the most likely first."""
    callers = [source for source in sources if source.find_calls(start_function)]
    scripts = [source for source in callers if _is_script(source)] or [
        source
        for source in sources
        if _is_script(source)
        and any(caller in project_sources.follow_imports([source], sources) for caller in callers)
    ]
    usual = ("server", "client", "main")
    return sorted(scripts, key=lambda script: (Path(script.path).stem not in usual, len(script.path)))


def _is_script(source: Source) -> bool:
    """Whether running the file does more than define names."""
    return any(
        isinstance(statement, ast.If | ast.Try | ast.With | ast.While | ast.For)
        or (
            isinstance(statement, ast.Expr)
            and isinstance(statement.value, ast.Call)
            and source.resolve(statement.value.func).partition(".")[0] not in _SETUP
        )
        or (isinstance(statement, ast.Assign) and "start_" in ast.unparse(statement))
        for statement in source.tree.body
    )


def propose(script: Source, sources: Sequence[Source], *, is_client: bool) -> Proposal:
    proposal, variables, arguments = Proposal(), list[str](), list[str]()
    for needed in _find_inputs(script):
        if is_client and (_ID.fullmatch(needed.key) or needed.name == "argument-1"):
            name = "partition-id+1" if needed.example == 1 else "partition-id"
        elif is_client and _COUNT.fullmatch(needed.key):
            name = "num-partitions"
        elif is_client and needed.is_required and _DATA.fullmatch(needed.key):
            name = "data"
        elif needed.is_required or (not is_client and _is_setting(needed)):
            name = "num-server-rounds" if _ROUNDS.fullmatch(needed.key) else needed.key
            guess = _GUESSES.get(needed.type_name, "")
            proposal.run_config[name] = guess if needed.example is None else needed.example
            proposal.unknown += [name] if needed.example is None else []
        else:
            continue
        (variables if needed.form.endswith("={}") else arguments).append(needed.form.format(f"{{{name}}}"))
    program = f"-m {script.module}" if _needs_root(script, sources) else shlex.quote(script.path)
    proposal.text = " ".join([*variables, program, *arguments])
    return proposal


def _needs_root(script: Source, sources: Sequence[Source]) -> bool:
    """Whether a script in a directory imports from the project's root, which only `-m` puts on the path."""
    directory = script.path.removesuffix(Path(script.path).name)
    at_root = {source.module.partition(".")[0] for source in sources}
    inside = [source.module[len(directory) :] for source in sources if source.path.startswith(directory)]
    beside = {module.partition(".")[0] for module in inside}
    imported = {full.partition(".")[0] for _, full, _ in script.imports}
    return bool(directory and imported & {"", *(at_root - beside)})


def _is_setting(optional: _Input) -> bool:
    return optional.example is not None and any(name.fullmatch(optional.key) for name in (_ROUNDS, _COUNT))


def _find_inputs(script: Source) -> list[_Input]:
    return list(
        {needed.name: needed for needed in (*_find_arguments(script), *_find_others(script))}.values()
    )


def _find_arguments(script: Source) -> Iterator[_Input]:
    for call in script.find_calls(r".*\.add_argument"):
        names = [name for name in map(read_literal, call.args) if isinstance(name, str)]
        keywords = read_keywords(call)
        options = {name: read_literal(value) for name, value in keywords.items()}
        if not names or "action" in options:
            continue
        name, choices = max(names, key=len), options.get("choices")
        example = options.get("default")
        if example is None and isinstance(choices, list | tuple) and choices:
            example = choices[0]
        is_option = name.startswith("-")
        is_required = bool(options.get("required")) if is_option else options.get("nargs") not in ("?", "*")
        example = example if isinstance(example, int | float | str) else None
        type_name = script.resolve(keywords["type"]) if "type" in keywords else ""
        yield _Input(name, f"{name} {{}}" if is_option else "{}", is_required, example, type_name)


def _find_others(script: Source) -> Iterator[_Input]:
    """Yield the environment variables, and the items of `sys.argv`."""
    numbers = {node: kind for kind in _GUESSES for call in script.find_calls(kind) for node in call.args}
    for call in script.find_calls(r"os\.(getenv|environ\.get)"):
        name, default, *_ = (*map(read_literal, call.args), None, None)
        if isinstance(name, str) and name.isidentifier():
            is_required = call in numbers and not (call.args[1:] or call.keywords)  # int(None) fails
            yield _Input(name, f"{name}={{}}", is_required, _read_integer(default), numbers.get(call, ""))
    positions: dict[int, str] = {}
    for node in script.nodes:
        if isinstance(node, ast.Subscript) and isinstance(node.ctx, ast.Load):
            container, key = script.resolve(node.value), read_literal(node.slice)
            if container == "os.environ" and isinstance(key, str) and key.isidentifier():
                yield _Input(key, f"{key}={{}}", is_required=True, type_name=numbers.get(node, ""))
            elif container == "sys.argv" and isinstance(key, int):
                positions[key] = numbers.get(node) or positions.get(key, "")
    last = min(max(positions, default=0), 20)
    for number in range(1, last + 1):
        yield _Input(f"argument-{number}", "{}", is_required=True, type_name=positions.get(number, ""))


def _read_integer(value: object) -> int | None:
    return int(str(value)) if re.fullmatch(r"[0-9]{1,9}", str(value)) else None


def count_clients(used: Sequence[Source], directory: Path) -> int | None:
    """Return how many clients the server's files ask for; None if they do not say it plainly."""
    numbers = _find_numbers(used, directory)
    for function, keywords in (
        (SIMULATION, ["num_clients"]),
        (".*", ["min_available_clients", "min_fit_clients"]),
    ):
        values = [
            value
            for source in used
            for call in source.find_calls(function)
            for keyword, value in read_keywords(call).items()
            if keyword in keywords
        ]
        # `args.clients`, `cfg["clients"]` and `CLIENTS` are looked up by their last word.
        words = (
            re.findall(r"\w+", ast.unparse(value)) for value in values if not isinstance(value, ast.BinOp)
        )
        counts = [_read_integer(parts[-1]) or numbers.get(parts[-1]) for parts in words if parts]
        if values:
            return max(filter(None, counts), default=None)
    return None


def _find_numbers(used: Sequence[Source], directory: Path) -> dict[str, int]:
    """Return the integers that arguments, assignments and YAML files give to names. The first one counts."""
    pairs: list[tuple[str, object]] = []
    for source in used:
        pairs += [
            (needed.name.lstrip("-").replace("-", "_"), needed.example) for needed in _find_inputs(source)
        ]
        for node in source.nodes:
            if isinstance(node, ast.Assign | ast.AnnAssign):
                target = node.targets[0] if isinstance(node, ast.Assign) else node.target
                pairs.append((ast.unparse(target), read_literal(node.value)))
    for path in project_sources.walk(directory):
        if path.suffix in (".yaml", ".yml"):
            pairs += re.findall(r"(?m)^ *(\w+): *(\d+) *(?:#|$)", path.read_text("utf-8", "replace"))
    return {name: number for name, value in reversed(pairs) if (number := _read_integer(value))}
