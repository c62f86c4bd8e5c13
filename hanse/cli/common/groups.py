"""Creates groups of commands, whose help always has an example.

All commands have the same common options, and a mistake in their arguments gives one sentence.
"""

from __future__ import annotations

import difflib
import re
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

import click
import typer
from typer import core

from hanse.cli.common import help_pages, output

_F = TypeVar("_F", bound=Callable[..., Any])

_BEFORE = {"-n": 1, "--namespace": 1, "-o": 1, "--output": 1, "--context": 1, "--kubeconfig": 1} | {
    "-q": 0, "--quiet": 0, "-v": 0, "--verbose": 0,
}  # fmt: skip
"""Options that may also be typed before the command, as for kubectl, and how many values they take."""


class _Argument(core.TyperArgument):
    """An argument that keeps its help. With click 8.4 and later, typer before 0.21 loses it."""

    def __init__(self, *, help: str | None = None, **settings: Any) -> None:
        super().__init__(help=help, **settings)
        self.help = help


typer.main.TyperArgument = _Argument  # type: ignore[attr-defined]


def group(
    name: str,
    text: str,
    examples: Mapping[str, str],
    *,
    completes: bool = False,
    cls: type[Group] | None = None,
) -> Commands:
    """Return a group without commands. `text` is its description in the list of groups.

    examples: commands by their comment.
    completes: whether it has the options that install the completion of a shell.
    cls: the group's class (default: Group).
    """
    lines = "".join(f"\n    # {comment}\n    {command}" for comment, command in examples.items())
    return Commands(
        name=name,
        cls=cls or Group,
        help=f"{text}\n\nExamples:{lines}",
        no_args_is_help=True,
        add_completion=completes,
        rich_markup_mode=None,
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"]},
    )


class Commands(typer.Typer):
    """Makes each command a `Command`."""

    def command(self, *arguments: Any, connects: bool = False, **settings: Any) -> Callable[[_F], _F]:
        """Add a command, as typer does. connects: whether it works with a cluster, see `Connecting`."""
        return super().command(*arguments, cls=Connecting if connects else Command, **settings)


class Command(core.TyperCommand):
    """A command with the options that all commands have."""

    def __init__(self, *arguments: Any, params: list[click.Parameter] | None = None, **settings: Any) -> None:
        quiet = "Print only results and errors."
        verbose = "Print more detail, such as each API request and full errors."
        common = [
            _common(output.QUIET, quiet, "-q", "--quiet", is_flag=True, default=False),
            _common(output.VERBOSE, verbose, "-v", "--verbose", is_flag=True, default=False),
        ]
        super().__init__(*arguments, params=[*(params or ()), *common], **settings)

    def format_help(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        help_pages.write(ctx, formatter, {})

    def invoke(self, ctx: click.Context) -> Any:
        """Run the command. An error that the user can correct ends it with one sentence."""
        from hanse.cli.common import exits  # it imports the Kubernetes client, for which help does not wait

        with output.with_options(ctx.meta), exits.after_errors(ctx.info_name or "hanse", _find_family(ctx)):
            return super().invoke(ctx)


def _find_family(context: click.Context) -> str:
    """Return the name of the command or group directly below `hanse`."""
    while context.parent is not None and context.parent.parent is not None:
        context = context.parent
    return context.command.name or ""


class Connecting(Command):
    """A command that also has the options with which users choose a cluster."""

    def __init__(self, *arguments: Any, params: list[click.Parameter] | None = None, **settings: Any) -> None:
        file = "The kubeconfig file (default: KUBECONFIG or ~/.kube/config)."
        context = "The kubeconfig context (default: the current one)."
        cluster = [
            _common(output.KUBECONFIG, file, "--kubeconfig", metavar="FILE", type=click.Path(path_type=Path)),
            _common(output.CONTEXT, context, "--context", metavar="NAME", type=click.STRING),
        ]
        super().__init__(*arguments, params=[*(params or ()), *cluster], **settings)


def _common(key: str, text: str, *names: str, **settings: Any) -> click.Option:
    """Return an option whose value is in the meta of the context, and no argument of the command."""

    def remember(context: click.Context, _: click.Parameter, value: Any) -> None:
        context.meta[key] = value
        if value and key == output.VERBOSE:
            from hanse.cli.common import diagnostics  # help does not wait for it

            diagnostics.show_requests()

    return core.TyperOption(
        param_decls=list(names), expose_value=False, callback=remember, help=text, **settings
    )


class Group(core.TyperGroup):
    """A group that finds a command in the singular and the plural."""

    def __init__(self, *arguments: Any, **settings: Any) -> None:
        super().__init__(*arguments, **settings)
        # A click that has this error suggests a command itself, and typer would do it a second time.
        self.suggest_commands = not hasattr(click.exceptions, "NoSuchCommand")

    def format_help(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        help_pages.write(ctx, formatter, self.summarize_commands())

    def summarize_commands(self) -> Mapping[str, Sequence[help_pages.Row]]:
        """Return the commands with their summaries, by the title under which the help lists them."""
        rows = [(name, help_pages.read_help(command)[0][0]) for name, command in self.commands.items()]
        return {"Commands": rows}

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the command that was typed: `hanse training list` is `hanse trainings list`."""
        for name in (cmd_name, f"{cmd_name}s", cmd_name.removesuffix("s")):
            if (command := super().get_command(ctx, name)) is not None:
                return command
        return None

    def main(
        self,
        args: Sequence[str] | None = None,
        prog_name: str | None = None,
        complete_var: str | None = None,
        standalone_mode: bool = True,
        windows_expand_args: bool = True,
        **extra: Any,
    ) -> Any:
        """Run the command that was typed, and end the process."""
        typed = as_kubectl(sys.argv[1:] if args is None else args)
        try:
            code = super().main(
                typed,
                prog_name,
                complete_var,
                standalone_mode=False,
                windows_expand_args=windows_expand_args,
                **extra,
            )
        except click.exceptions.NoArgsIsHelpError as error:
            code = error.exit_code
            typer.echo(error.format_message())
        except click.ClickException as error:
            code = error.exit_code
            _explain(error)
        except click.Abort:
            code = output.INTERRUPTED
        if not standalone_mode:
            return code
        sys.exit(code if isinstance(code, int) else 0)


def as_kubectl(typed: Sequence[str]) -> list[str]:
    """Return arguments as click parses them. kubectl accepts `-o=json`, `-n X` before the command, and
    `--dry-run` without a value.
    """
    ours = typed[: typed.index("--")] if "--" in typed else typed
    click_words = [re.sub(r"^(-[a-z])=|^(--dry-run)$", _as_click, word) for word in ours]
    first = 0
    while first < len(click_words) and (option := _option(click_words[first])) in _BEFORE:
        first += 1 + (_BEFORE[option] if click_words[first] == option else 0)
    return [*click_words[first:], *click_words[:first], *typed[len(ours) :]]


def _as_click(match: re.Match[str]) -> str:
    return match[1] or f"{match[2]}=client"


def _option(word: str) -> str:
    """The option that a word has: `-o` in `-ojson`, `--output` in `--output=json`."""
    return word.partition("=")[0] if word.startswith("--") else word[:2]


def _unknown_option(typed: str, options: Sequence[str]) -> str:
    """Return what to type instead of an unknown option.

    People type an app's own settings as options, or the names that Flower and others have.
    """
    if close := difflib.get_close_matches(_OTHER_NAMES.get(typed, typed), options, 1, cutoff=0.75):
        return f"no such option: {typed}; did you mean {close[0]}?"
    if "--set" not in options or not typed.startswith("--"):
        return f"no such option: {typed}"
    name = {"rounds": "num-server-rounds", "run-config": "NAME"}.get(typed[2:], typed[2:])
    return f"no such option: {typed}; write a setting of the app as --set spec.app.runConfig.{name}=VALUE"


_OTHER_NAMES = dict.fromkeys(
    ("--clients", "--num-clients", "--num-supernodes", "--supernodes", "--nodes", "--sites", "--clusters"),
    "--edges",
)


def _explain(error: click.ClickException) -> None:
    """Print one sentence, and where to read more."""
    message = error.format_message().strip().rstrip(".")
    context = getattr(error, "ctx", None)
    if isinstance(error, click.NoSuchOption) and context is not None:
        options = [
            name for parameter in context.command.params for name in parameter.opts if name.startswith("--")
        ]
        message = _unknown_option(error.option_name, options)
    help_hint = f"; see `{context.command_path} --help`" if context is not None else ""
    output.print_error(f"{message[:1].lower()}{message[1:]}{help_hint}")
