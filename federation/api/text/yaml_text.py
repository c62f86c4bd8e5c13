"""Reads YAML as Kubernetes does: only JSON types, no timestamps, no base-60 numbers, no duplicate keys."""

from __future__ import annotations

import copy
import functools
import json
import math
import re
from collections.abc import Hashable, Iterable, Mapping
from typing import Any

import yaml

from federation.api.errors import UnreadableManifest
from federation.api.text import typing_slips

MAXIMUM_REPEATED = 10_000
"""How many values aliases may add to a file, far above what people write. Without a limit, ten lines can
expand to ten billion values.
"""

MAXIMUM_OPEN_BRACKETS = 200

_CHARACTERS_OF_A_VALUE = 100
_LONGEST_CACHED = 8192
_NO_SPACE = re.compile(r"[^ \t\r\n]")
_PLAIN = {"str", "int", "float", "bool", "null", "merge"}


def _wrong(problem: str, node: yaml.Node) -> yaml.MarkedYAMLError:
    return yaml.constructor.ConstructorError(None, None, problem, node.start_mark)


def _typed(tag: str) -> str:
    return tag.replace("tag:yaml.org,2002:", "!!", 1)


class _Loader(yaml.SafeLoader):
    """PyYAML's safe loader, limited to JSON types."""

    def scan_to_next_token(self) -> None:
        """Skip the space between tokens. As in Kubernetes this includes tabs, except as indentation."""
        while True:
            super().scan_to_next_token()
            if self.peek() != "\t" or (self.allow_simple_key and not self.flow_level):
                return
            while self.peek() == "\t":
                self.forward()

    def fetch_flow_collection_start(self, TokenClass: Any) -> None:
        # For each token, the scanner looks at every open bracket.
        if self.flow_level >= MAXIMUM_OPEN_BRACKETS:
            raise yaml.YAMLError("nested too deeply")
        super().fetch_flow_collection_start(TokenClass)

    def construct_document(self, node: yaml.Node) -> Any:
        """Return a document, after checking that it has only JSON types and a limited size."""
        self._measure(node, {}, [0])
        return super().construct_document(node)

    def _measure(self, node: yaml.Node, sizes: dict[int, int], written_size: list[int]) -> int:
        """Return how many values a node has when all aliases are expanded.

        sizes: the sizes of measured nodes; 0 for the parents of this node.
        written_size: the size without aliases.
        """
        size = sizes.get(id(node))
        if size == 0:
            raise _wrong("an alias refers to a value that contains the alias itself", node)
        if size is None:
            sizes[id(node)] = 0
            kind = node.tag.removeprefix("tag:yaml.org,2002:")
            size = 1
            if isinstance(node, yaml.ScalarNode):
                self._check_scalar(node, kind)
                size += len(node.value) // _CHARACTERS_OF_A_VALUE
            elif kind != ("map" if isinstance(node, yaml.MappingNode) else "seq"):
                raise _wrong(f"the tag {_typed(node.tag)} is not read", node)
            written_size[0] += size
            for child in node.value if isinstance(node, yaml.SequenceNode) else ():
                size += self._measure(child, sizes, written_size)
            for key, value in node.value if isinstance(node, yaml.MappingNode) else ():
                size += self._measure(key, sizes, written_size) + self._measure(value, sizes, written_size)
            sizes[id(node)] = size
        if size > written_size[0] + MAXIMUM_REPEATED:
            raise _wrong(f"aliases repeat more than {MAXIMUM_REPEATED} values", node)
        return size

    def _check_scalar(self, node: yaml.ScalarNode, kind: str) -> None:
        if kind not in _PLAIN:
            raise _wrong(f"the tag {_typed(node.tag)} is not read", node)
        if kind == "str":
            if "\0" in node.value:
                raise _wrong("text holds a NUL character", node)
            try:  # JSON writes characters beyond 16 bits as surrogate pairs
                node.value = node.value.encode("utf-16", "surrogatepass").decode("utf-16")
            except UnicodeDecodeError as error:
                raise _wrong("text holds half a character (a lone surrogate)", node) from error
            return
        resolved_tag = self.resolve(yaml.ScalarNode, node.value, (True, False))  # type: ignore[no-untyped-call]
        if resolved_tag != node.tag and not (kind == "float" and resolved_tag.endswith(":int")):
            raise _wrong(f"{node.value[:40]!r} is not of the type {kind}", node)

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Hashable, Any]:
        """Return a mapping with unique text keys. Its own keys take precedence over merged ones."""
        keys: set[str] = set()
        for key_node, _ in node.value:
            if not isinstance(key_node, yaml.ScalarNode):
                raise _wrong("a key must be text", key_node)
            if key_node.value in keys and not key_node.tag.endswith(":merge"):
                raise _wrong(f'the key "{key_node.value}" is there twice', key_node)
            keys.add(key_node.value)
        self.flatten_mapping(node)
        return {key.value: self.construct_object(value, deep=deep) for key, value in node.value}


# Resolvers by first character, without timestamps. Numbers are those of JSON and of Go's YAML: 1e3, 0o17 and
# 0x1f are numbers, 20:00 is text.
_Loader.yaml_implicit_resolvers = {
    first: [
        (tag, pattern)
        for tag, pattern in pairs
        if tag.rsplit(":", 1)[-1] not in ("timestamp", "int", "float")
    ]
    for first, pairs in yaml.SafeLoader.yaml_implicit_resolvers.items()
}


class Dumper(yaml.SafeDumper):
    """Writes YAML that `documents` and Kubernetes read in the same way: text that looks like a JSON number is
    quoted.
    """

    def ignore_aliases(self, data: Any) -> bool:
        """Write each value in full instead of using aliases."""
        return True


for _kind in (_Loader, Dumper):
    _kind.add_implicit_resolver(
        "tag:yaml.org,2002:int",
        re.compile(r"^[-+]?(0|[1-9][0-9_]*|0x[0-9a-fA-F]+|0b[01]+)$"),
        list("-+0123456789"),
    )
    _kind.add_implicit_resolver(
        "tag:yaml.org,2002:float",
        re.compile(
            r"^([-+]?(\.[0-9]+|(0|[1-9][0-9]*)(\.[0-9]*)?)([eE][-+]?[0-9]+)?|[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN))$"
        ),
        list("-+0123456789."),
    )


def _construct_int(loader: _Loader, node: yaml.ScalarNode) -> int:
    if len(node.value) < _CHARACTERS_OF_A_VALUE:
        number: int = loader.construct_yaml_int(node)
        if -(2**63) <= number < 2**64:
            return number
    raise _wrong(f"the number {node.value[:40]} has more than 64 bits", node)


def _construct_float(loader: _Loader, node: yaml.ScalarNode) -> float:
    """Return a number. kubectl sends 20.0 and 2e1 as 20."""
    text = loader.construct_scalar(node).lower()
    number = float(text.replace(".inf", "inf").replace(".nan", "nan"))
    if not math.isfinite(number):
        raise _wrong(f"{node.value[:40]} is not a number that JSON has", node)
    return int(number) if number.is_integer() and abs(number) < 2**63 else number


_Loader.add_constructor("tag:yaml.org,2002:int", _construct_int)
_Loader.add_constructor("tag:yaml.org,2002:float", _construct_float)


def dump(manifests: Iterable[Mapping[str, Any]]) -> str:
    """Return documents as one YAML stream."""
    return str(yaml.dump_all(manifests, Dumper=Dumper, sort_keys=False, allow_unicode=True))


def value(text: str) -> Any:
    """Return a single value. Raises: yaml.YAMLError, ValueError."""
    loader = _Loader(text)
    try:
        return loader.get_single_data()
    finally:
        loader.dispose()


class Document(dict[str, Any]):
    """An object that also has its values as the author wrote them."""

    def __init__(self, content: dict[str, Any], node: yaml.MappingNode) -> None:
        super().__init__(content)
        self._node = node

    def duplicate(self) -> Document:
        """Return a copy that the caller may change."""
        return Document(copy.deepcopy(dict(self)), self._node)

    def line(self, *path: str) -> int | None:
        """Return the line of the value under these keys, from 1; None if there is no such value."""
        node: yaml.Node | None = self._node
        for name in path:
            entries = node.value if isinstance(node, yaml.MappingNode) else ()
            node = {key.value: value for key, value in entries}.get(name)
        return None if node is None else node.start_mark.line + 1

    def typed(self) -> dict[str, str]:
        """Return numbers, booleans and similar values as they were typed, by path: 1.10, no, 0x1f."""
        spellings: dict[str, str] = {}
        waiting: list[tuple[str, yaml.Node]] = [("", self._node)]
        while waiting:
            path, node = waiting.pop()
            if isinstance(node, yaml.MappingNode):
                waiting += [(child_path(path, key.value), value) for key, value in node.value]
            elif isinstance(node, yaml.SequenceNode):
                waiting += [(f"{path}[{index}]", value) for index, value in enumerate(node.value)]
            elif not node.tag.endswith(":str"):
                spellings[path] = node.value
        return spellings


def child_path(path: str, name: str) -> str:
    """Return the path of a field or of a map entry: `spec.clusters`, or `labels["example.org/x"]`."""
    if not re.fullmatch(r"[A-Za-z0-9_-]+", name):
        return f"{path}[{json.dumps(name)}]"
    return f"{path}.{name}" if path else name


def documents(text: str, source: str) -> list[Document]:
    """Return the documents of a YAML or JSON text in order, without empty ones. Each is a mapping.

    As kubectl does, this reads several JSON objects that follow each other, which is no YAML.

    Raises: UnreadableManifest(source, line and problem) if it is neither, or a document is not a mapping.
    """
    try:
        if len(text) <= _LONGEST_CACHED:
            return [document.duplicate() for document in _cached_documents(text, source)]
        return _yaml_documents(text, source)
    except UnreadableManifest:
        if (converted := _json_as_yaml(text)) is None:
            raise
    return _yaml_documents(converted, source)


@functools.lru_cache(maxsize=16)  # the edges of a simulation often have equal files
def _cached_documents(text: str, source: str) -> list[Document]:
    return _yaml_documents(text, source)


def _json_as_yaml(text: str) -> str | None:
    """Return JSON objects as YAML documents, each in the line where it began; None for any other text."""
    if not text.lstrip().startswith("{"):
        return None
    decoder = json.JSONDecoder(object_pairs_hook=_unique_keys)
    parts: list[str] = []
    end = previous_start = 0
    try:
        while token := _NO_SPACE.search(text, end):
            content, end = decoder.raw_decode(text, token.start())
            line_breaks = max(text.count("\n", previous_start, token.start()), bool(parts))
            parts.append("\n" * line_breaks + f"--- {json.dumps(content, allow_nan=False)}")
            previous_start = token.start()
    except (ValueError, RecursionError):
        return None
    return "".join(parts)


def _unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    if len(content := dict(pairs)) < len(pairs):
        raise ValueError("a key is there twice")
    return content


def _yaml_documents(text: str, source: str) -> list[Document]:
    parsed: list[Document] = []
    loader = None
    try:
        loader = _Loader(text)
        while loader.check_node():
            node = loader.get_node()
            document = loader.construct_document(node) if node is not None else None
            if node is None or document is None:
                continue
            if not isinstance(document, dict) or not isinstance(node, yaml.MappingNode):
                line = node.start_mark.line + 1
                raise UnreadableManifest(
                    source, "", "", f"line {line}", "is not a mapping of fields, as every object is"
                )
            parsed.append(Document(document, node))
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        where = f"line {mark.line + 1}" if mark else ""
        hint = typing_slips.hint(text, mark.line + 1) if mark else ""
        explanation = f"is not YAML: {error.problem or error.context}{f'; {hint}' if hint else ''}"
        raise UnreadableManifest(source, "", "", where, explanation) from error
    except (yaml.YAMLError, RecursionError, ValueError) as error:
        problem = "nested too deeply" if isinstance(error, RecursionError) else str(error).splitlines()[0]
        raise UnreadableManifest(source, "", "", "", f"is not YAML: {problem}") from error
    finally:
        if loader is not None:
            loader.dispose()
    return parsed
