"""The parsed CEL rules of all schemas, so that no process has to build a parser for them.

Building cel-python's parser takes a third of a second, which is a seventh of the start of a simulation.
`make generate` writes the trees to FILE. A rule that is not there gets the real parser, and so does every
rule if cel-python's grammar or parser has changed.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any, TypeAlias, cast

import lark
from celpy import celparser

FILE = Path(__file__).with_suffix(".json")

Tree: TypeAlias = "lark.Tree[lark.Token]"  # quoted, because older releases of lark have no generic Tree


class _StoredParser:
    """Takes the place of cel-python's parser until it meets an unknown rule."""

    def __init__(self, trees: dict[str, list[Any]]) -> None:
        self._trees = trees

    def parse(self, rule: str) -> Tree:
        if rule in self._trees:
            return cast(Tree, _from_json(self._trees[rule]))
        return _real_parser().parse(rule)


def use() -> None:
    """Let cel-python take the stored trees, unless it has a parser already."""
    if celparser.CELParser.CEL_PARSER is None:
        stored = json.loads(FILE.read_bytes())
        if stored["parser"] == _parser_digest():
            celparser.CELParser.CEL_PARSER = cast(lark.Lark, _StoredParser(stored["rules"]))


def file_text(rules: Iterable[str]) -> str:
    """Return the content of FILE for these rules, with one line for each."""
    lines = [
        f"{json.dumps(rule)}:{json.dumps(_to_json(_real_parser().parse(rule)), separators=(',', ':'))}"
        for rule in sorted(set(rules))
    ]
    return f'{{"parser":"{_parser_digest()}","rules":{{\n' + ",\n".join(lines) + "\n}}\n"


def _real_parser() -> lark.Lark:
    if not isinstance(celparser.CELParser.CEL_PARSER, lark.Lark):
        celparser.CELParser.CEL_PARSER = None
        celparser.CELParser()  # it builds the parser and keeps it in its class
    return cast(lark.Lark, celparser.CELParser.CEL_PARSER)


def _parser_digest() -> str:
    module = Path(celparser.__file__)
    return hashlib.sha256(module.read_bytes() + module.with_name("cel.lark").read_bytes()).hexdigest()


def _to_json(node: Tree | lark.Token) -> list[Any]:
    """Return [TYPE, TEXT] for a token, and [NAME, CHILDREN] for a tree."""
    if isinstance(node, lark.Token):
        return [node.type, node.value]
    return [str(node.data), [_to_json(child) for child in node.children]]


def _from_json(node: list[Any]) -> Tree | lark.Token:
    name, content = node
    if isinstance(content, str):
        return lark.Token(name, content, line=1, column=1)
    tree: Tree = lark.Tree(name, [_from_json(child) for child in content])
    tree.meta.line = tree.meta.column = 1  # cel-python reads them for its errors, which Hanse never shows
    return tree
