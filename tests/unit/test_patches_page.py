"""A page for contributors lists every place where Hanse changes a library in an app's process."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/contribute/patches.md"
PACKAGES = ("coordinator", "edge_agent", "federation", "hanse")
OWN_MODULES = (*PACKAGES, "__future__")
IN_AN_APPS_PROCESS = ("coordinator/aggregator", "edge_agent/client", "federation", "hanse/simulation/pool")
NOT_PATCHES = {
    "federation/flower/self_test.py": "it runs in a process of its own",
    "federation/wire/messages/texts.py": "it sets the fields of Hanse's own protobuf messages",
}
PATCHING_CALLS = re.compile(
    r"(.*\.)?(setattr|addaudithook|settrace|setprofile|set_bit_generator|redirect_std\w+|dup2|after_import)"
    r"|signal\.signal|sys\.(meta_path|path|path_hooks|modules)\.(insert|append|setdefault|update)"
)
UNNAMED = ("setattr", "after_import")


def list_foreign_names(tree: ast.Module) -> set[str]:
    names = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            foreign = (alias for alias in node.names if not alias.name.startswith(PACKAGES))
            names |= {(alias.asname or alias.name).partition(".")[0] for alias in foreign}
        elif isinstance(node, ast.ImportFrom) and not node.level and not node.module.startswith(OWN_MODULES):
            names |= {alias.asname or alias.name for alias in node.names}
    return names


def find_patches(source: str) -> Iterator[str]:
    """Yield the word that the page must have for each patch; an empty one if the target is computed."""
    tree = ast.parse(source)
    foreign = list_foreign_names(tree)
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute | ast.Subscript) and isinstance(node.ctx, ast.Store):
            target = ast.unparse(node).partition("[")[0]
            if target.partition(".")[0] in foreign and target != "os.environ":
                yield target.rpartition(".")[2]
        elif isinstance(node, ast.Call) and PATCHING_CALLS.fullmatch(function := ast.unparse(node.func)):
            word = function.split(".")[1] if function.startswith("sys.") else function.rpartition(".")[2]
            if word != "setattr" or not ast.unparse(node.args[0]).startswith("self"):
                yield "" if word in UNNAMED else word


def test_each_patch_is_on_the_page_with_its_module() -> None:
    page, missing = PAGE.read_text(), []
    for path in (path for place in IN_AN_APPS_PROCESS for path in sorted((ROOT / place).rglob("*.py"))):
        name = path.relative_to(ROOT).as_posix()
        if name in NOT_PATCHES or "_pb2" in name:
            continue
        for word in find_patches(path.read_text()):
            if f"/{name})" not in page or word not in page:
                missing.append(f"{name} {word}")
    assert not missing, f"add a row with a link to the module to {PAGE.relative_to(ROOT)}"


@pytest.mark.parametrize(
    ("source", "words"),
    [
        ("import time\ntime.sleep = print", ["sleep"]),
        ("from flwr.app import Message\nMessage.has_error = None", ["has_error"]),
        ("import sys\nsys.modules['torch'] = None\nsys.meta_path.append(1)", ["modules", "meta_path"]),
        ("setattr(module, name, wrapper)", [""]),
        ("import os\nos.environ['A'] = 'b'\nself.time = 1\nsetattr(self, 'a', 1)", []),
    ],
)
def test_the_search_finds_each_kind_of_patch(source: str, words: list[str]) -> None:
    assert list(find_patches(source)) == words
