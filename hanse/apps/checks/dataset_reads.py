"""Decides from an app's source whether its ClientApp can find its edge's dataset.

An app finds the dataset by a path in `context.node_config`. The source can prove that the app never takes
that path, but not that it reads the files, so the only other answer is "unknown".

Observing the run is no alternative: a spying `node_config` broke apps that pickle it, and inotify does not
say which process opened a file.
"""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterator, Mapping

_NODE_CONFIG = "node_config"
_CONTEXT_ATTRIBUTES = (_NODE_CONFIG, "run_config")
_CONTEXT_NAMES = ("context", "ctx")
_HANDLERS = ("train", "evaluate", "query", "lifespan")
_Function = ast.FunctionDef | ast.AsyncFunctionDef


def never_takes_path(files: Mapping[str, bytes], path_keys: Collection[str], *, is_script: bool) -> bool:
    """Whether the source proves that the app uses none of these keys of its node config.

    Args:
        files: The packed app.
        path_keys: The keys that hold the dataset's path.
        is_script: The app is a Flower script, for which Hanse creates the ClientApp.
    """
    try:
        modules = [ast.parse(source) for name, source in files.items() if name.endswith(".py")]
    except (SyntaxError, ValueError, RecursionError):  # the app's import explains these
        return False
    nodes = [node for module in modules for node in ast.walk(module)]
    keys_by_use = dict(_list_constant_uses(nodes))
    for node in filter(_mentions_node_config, nodes):
        if node not in keys_by_use or keys_by_use[node] in path_keys:
            return False
    creates_app = any(isinstance(node, ast.Call) and _read_name(node.func) == "ClientApp" for node in nodes)
    return (is_script or creates_app) and not _hands_context_to_library(nodes, _list_imported(nodes, files))


def _mentions_node_config(node: ast.AST) -> bool:
    if isinstance(node, ast.Constant):  # as in `getattr(context, "node_config")`
        return node.value == _NODE_CONFIG
    return _read_name(node) == _NODE_CONFIG


def _list_constant_uses(nodes: list[ast.AST]) -> Iterator[tuple[ast.AST, object]]:
    """Yield each mapping from which one constant key is read, with that key; None for an `in` test."""
    for node in nodes:
        match node:
            case ast.Subscript(value=mapping, slice=ast.Constant(value=key)):
                yield mapping, key
            case ast.Call(func=ast.Attribute(value=mapping, attr="get"), args=[ast.Constant(value=key), *_]):
                yield mapping, key
            case ast.Compare(ops=[ast.In() | ast.NotIn()], comparators=[mapping]):
                yield mapping, None


def _hands_context_to_library(nodes: list[ast.AST], imported: set[str]) -> bool:
    """Whether code outside the app could get the context, as an argument or by being a handler."""
    defined, contexts = _list_definitions(nodes), _list_context_names(nodes)

    def is_own(function: ast.expr) -> bool:
        return _read_name(function) in defined and ast.unparse(function).partition(".")[0] not in imported

    for call in (node for node in nodes if isinstance(node, ast.Call)):
        arguments = [*call.args, *(keyword.value for keyword in call.keywords)]
        if _read_name(call.func) == "ClientApp" or _is_handler_decorator(call.func):
            handlers = [*call.args, *(word.value for word in call.keywords if word.arg == "client_fn")]
            if not all(isinstance(item, ast.Lambda) or is_own(item) for item in handlers):
                return True
        elif not is_own(call.func) and any(_read_name(item) in contexts for item in arguments):
            return True
    return False


def _list_imported(nodes: list[ast.AST], files: Collection[str]) -> set[str]:
    """Return the names that the app imports from libraries. One of its own functions may have the same."""
    own_modules = {part.removesuffix(".py") for path in files for part in path.split("/")}
    names = set()
    for node in nodes:
        for alias in node.names if isinstance(node, ast.Import | ast.ImportFrom) else ():
            module = alias.name if isinstance(node, ast.Import) else getattr(node, "module", "") or ""
            if not getattr(node, "level", 0) and module.partition(".")[0] not in own_modules:
                names.add((alias.asname or alias.name).partition(".")[0])
    return names


def _is_handler_decorator(expression: ast.expr) -> bool:
    return isinstance(expression, ast.Call) and _read_name(expression.func) in _HANDLERS


def _list_definitions(nodes: list[ast.AST]) -> set[str]:
    """Return the app's functions, its classes with their own constructor, and a mod's next step."""
    names = {"call_next"}
    for node in nodes:
        match node:
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                names.add(name)
            case ast.ClassDef(name=name, body=body) if "__init__" in map(_read_name, body):
                names.add(name)
    return names - {"__init__"}  # that call goes to a base class


def _list_context_names(nodes: list[ast.AST]) -> set[str]:
    names = set(_CONTEXT_NAMES)
    for node in nodes:
        if isinstance(node, ast.Attribute) and node.attr in _CONTEXT_ATTRIBUTES:
            names.add(_read_name(node.value))
        elif isinstance(node, ast.arg) and node.annotation and "Context" in ast.unparse(node.annotation):
            names.add(node.arg)
        elif isinstance(node, _Function) and _receives_context(node):
            names.update(parameter.arg for parameter in node.args.args[-1:])
    for node in nodes:
        if isinstance(node, ast.Assign) and _read_name(node.value) in names:
            names.update(map(_read_name, node.targets))
    return names - {""}


def _receives_context(function: _Function) -> bool:
    return function.name == "client_fn" or any(map(_is_handler_decorator, function.decorator_list))


def _read_name(node: ast.AST) -> str:
    """Return the last part of a dotted name, or a function's name; empty for other nodes."""
    match node:
        case ast.Name(id=name) | ast.Attribute(attr=name) | ast.FunctionDef(name=name):
            return name
    return ""
