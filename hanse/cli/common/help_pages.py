"""Lays out the help of a command as gh and uv do: summary, usage, options in groups, and examples.

A command's docstring ends with its examples, in an `Examples:` section. Each example is a comment that begins
with `#`, and below it a command.
"""

from __future__ import annotations

import dataclasses
import enum
import inspect
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeVar

import click

_F = TypeVar("_F", bound=Callable[..., Any])

Row = tuple[str, str]
"""A command, an argument or an option, and its description."""

_EXAMPLES = "\nExamples:\n"
_OPTIONS, _GLOBAL = "Options", "Global options"
_GLOBAL_OPTIONS = ("--output", "--kubeconfig", "--context", "--quiet", "--verbose", "--help")
_PLACEHOLDERS = {"integer": "N", "float": "NUMBER", "text": "TEXT"}
_WIDEST_NAME = 26
"""A longer option gets a line of its own, so that the descriptions keep most of the width."""
_LONGEST_UNBROKEN = 40

# Click wraps at hyphens and spaces, which would split options and commands.
_GLUE = str.maketrans("- ", "\N{NON-BREAKING HYPHEN}\N{NO-BREAK SPACE}")
_UNGLUE = {glued: plain for plain, glued in _GLUE.items()}


@dataclasses.dataclass(frozen=True)
class Example:
    comment: str
    command: str


def grouped(options_by_title: Mapping[str, str]) -> Callable[[_F], _F]:
    """Group a command's options in its help. Each value lists long options, separated by spaces."""

    def mark(function: _F) -> _F:
        vars(function)["option_groups"] = {title: names.split() for title, names in options_by_title.items()}
        return function

    return mark


def read_groups(command: click.Command) -> Mapping[str, Sequence[str]]:
    return getattr(command.callback, "option_groups", {})


def read_help(command: click.Command) -> tuple[list[str], list[Example]]:
    """Return the paragraphs of a command's help, each as one line, and its examples."""
    text, _, examples = inspect.cleandoc(command.help or "").partition(_EXAMPLES)
    paragraphs = [" ".join(paragraph.split()) for paragraph in text.strip().split("\n\n")]
    pairs = re.findall(r"# (.*)\n([^#]*)", examples)
    return paragraphs, [Example(comment, " ".join(lines.split())) for comment, lines in pairs]


def describe_parameter(parameter: click.Parameter) -> Row:
    """Return a parameter as users type it, and its help with its choices and its default."""
    text, remarks = getattr(parameter, "help", None) or "", []
    choices = [str(choice) for choice in getattr(parameter.type, "choices", ())]
    if not all(re.search(rf"\b{choice}\b", text) for choice in choices):
        text += f" One of: {', '.join(choices)}."
    default = parameter.default.value if isinstance(parameter.default, enum.Enum) else parameter.default
    if default and isinstance(default, str | int | float) and "default" not in text:
        remarks.append(f"default: {default:g}" if isinstance(default, float) else f"default: {default}")
    if parameter.envvar:
        remarks.append(f"env: {parameter.envvar}")
    if isinstance(parameter, click.Option) and parameter.required:
        remarks.append("required")
    if remarks:
        text, remark = text.removesuffix("."), "; ".join(remarks)
        text = f"{text[:-1]}; {remark})." if text.endswith(")") else f"{text} ({remark})."
    return _spell(parameter), text


def _spell(parameter: click.Parameter) -> str:
    if not isinstance(parameter, click.Option):
        name = (parameter.metavar or "").replace("…", "...")
        return name if parameter.required or name.startswith("[") else f"[{name}]"
    names = sorted((*parameter.opts, *parameter.secondary_opts), key=lambda name: name.startswith("--"))
    if parameter.is_flag:
        return ", ".join(names)
    kind = parameter.type.name.removesuffix(" range")
    return f"{', '.join(names)} {parameter.metavar or _PLACEHOLDERS.get(kind, kind.upper())}"


def write(
    context: click.Context, formatter: click.HelpFormatter, commands: Mapping[str, Sequence[Row]]
) -> None:
    """Write the help of the context's command. commands: those of a group, by the title of their section."""
    command, page = context.command, click.HelpFormatter(width=formatter.width)
    paragraphs, examples = read_help(command)
    for paragraph in paragraphs:
        page.write_paragraph()
        page.write_text(_glue(paragraph))
    arguments = [describe_parameter(item) for item in command.params if isinstance(item, click.Argument)]
    words = ["COMMAND"] if commands else [name for name, _ in arguments]
    with page.section("Usage"):
        page.write_text(_glue(" ".join([context.command_path, *words, "[OPTIONS]"])))
    width = max((len(name) for rows in commands.values() for name, _ in rows), default=0)
    for title, rows in commands.items():
        _write_rows(page, title, rows, width)
    _write_rows(page, "Arguments", arguments, max((len(name) for name, _ in arguments), default=0))
    groups = {
        title: list(map(_describe_option, options)) for title, options in _group_options(context).items()
    }
    width = max(len(name) for rows in groups.values() for name, _ in rows if len(name) <= _WIDEST_NAME)
    for title, rows in groups.items():
        _write_rows(page, title, rows, width)
    with page.section("Examples"):
        for number, example in enumerate(examples):
            if number:
                page.write_paragraph()
            page.write(f"  # {example.comment}\n  {fold(example.command, page.width - 2)}\n")
    if commands:
        page.write_paragraph()
        page.write_text(f"Run `{context.command_path} COMMAND --help` for details about a command.")
    formatter.write(page.getvalue().translate(_UNGLUE))


def fold(command: str, width: int) -> str:
    """Return a command whose lines a shell joins again. It is only broken before an option or a pipe."""
    lines = [""]
    for part in re.split(r" (?=--?[a-z]|\| )", command):
        is_quoted = any(lines[-1].count(quote) % 2 for quote in "'\"")
        if lines[-1] and not is_quoted and len(f"{lines[-1]} {part}") > width - len(" \\"):
            lines.append("   ")
        lines[-1] += f" {part}" if lines[-1] else part
    return command if len(command) <= width else " \\\n".join(lines)


def _group_options(context: click.Context) -> dict[str, list[click.Parameter]]:
    options = [item for item in context.command.get_params(context) if isinstance(item, click.Option)]
    listed = {**read_groups(context.command), _GLOBAL: _GLOBAL_OPTIONS}
    groups: dict[str, list[click.Parameter]] = {
        title: [option for name in names for option in options if name in option.opts]
        for title, names in listed.items()
    }
    others = [option for option in options if not any(option in group for group in groups.values())]
    return {_OPTIONS: [*others], **groups}


def _describe_option(option: click.Parameter) -> Row:
    name, text = describe_parameter(option)
    return (f"    {name}" if name.startswith("--") else name), text


def _write_rows(page: click.HelpFormatter, title: str, rows: Iterable[Row], width: int) -> None:
    if glued := [(name.ljust(width), _glue(text)) for name, text in rows]:
        with page.section(title):
            page.write_dl(glued, col_max=width)


def _glue(text: str) -> str:
    unbroken = rf"`\w[^`]{{0,{_LONGEST_UNBROKEN}}}`|-"
    return re.sub(unbroken, lambda match: match[0].translate(_GLUE), text)
