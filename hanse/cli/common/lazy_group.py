"""A group that imports a command only when it is needed, so that help and completion start at once."""

from __future__ import annotations

import contextlib
import dataclasses
import pkgutil
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, ClassVar

import click
import typer
import typer.core
import typer.main
from click import shell_completion

from hanse.cli.common import groups, help_pages


@dataclasses.dataclass(frozen=True)
class Entry:
    """A command, or a group of commands.

    place: its function or its group below hanse.cli, as MODULE:NAME.
    summary: the first paragraph of its help. A test compares the two.
    connects: whether the function works with a cluster.
    """

    place: str
    summary: str
    connects: bool = False

    def load(self, name: str) -> click.Command:
        target = pkgutil.resolve_name(f"hanse.cli.{self.place}")
        if isinstance(target, typer.Typer):
            return typer.main.get_group(target)
        alone = groups.group(name, self.summary, {})
        alone.command(name, connects=self.connects)(target)
        return typer.main.get_group(alone).commands[name]


class _Commands(Mapping[str, click.Command]):
    def __init__(self, entries: Mapping[str, Entry]) -> None:
        self._entries = entries
        self._loaded: dict[str, click.Command] = {}

    def __getitem__(self, name: str) -> click.Command:
        if name not in self._loaded:
            self._loaded[name] = self._entries[name].load(name)
        return self._loaded[name]

    def get(self, name: str, default: Any = None) -> Any:
        """Unlike Mapping's own, it does not hide a KeyError of the command's import."""
        return self[name] if name in self._entries else default

    def __iter__(self) -> Iterator[str]:
        return iter(self._entries)

    def __len__(self) -> int:
        return len(self._entries)


class LazyGroup(groups.Group):
    """A subclass names its commands in `sections`, by the title under which the help lists them."""

    sections: ClassVar[Mapping[str, Mapping[str, Entry]]]

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        entries = {name: entry for section in self.sections.values() for name, entry in section.items()}
        self.commands = _Commands(entries)  # type: ignore[assignment]  # nothing adds a command later

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self.commands)

    def summarize_commands(self) -> Mapping[str, Sequence[help_pages.Row]]:
        return {
            title: [(name, entry.summary) for name, entry in section.items()]
            for title, section in self.sections.items()
        }

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[shell_completion.CompletionItem]:
        with self._summaries_only():
            return super().shell_complete(ctx, incomplete)

    @contextlib.contextmanager
    def _summaries_only(self) -> Iterator[None]:
        commands = self.commands
        self.commands = {
            name: typer.core.TyperCommand(name, help=entry.summary)
            for section in self.sections.values()
            for name, entry in section.items()
        }
        try:
            yield
        finally:
            self.commands = commands
