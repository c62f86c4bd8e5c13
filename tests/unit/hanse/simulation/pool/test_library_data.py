"""What an installed library keeps of one edge's turn is found, and its own tables are not."""

from __future__ import annotations

import sys
import types
from collections.abc import Callable, Iterator

import numpy as np
import pytest

from hanse.simulation.pool import library_data

Importer = Callable[[str, str], types.ModuleType]

TABLES = """
import functools, logging
import numpy as np

KERNEL, NAMES, log, rng = np.ones(3), list(range(500)), logging.getLogger("shelf"), np.random.mtrand._rand
calls, kept, by_name = 0, None, {}

class Holder:
    shared = None

holder = Holder()
"""


def is_own(name: str) -> bool:
    return name == "own_app"


@pytest.fixture
def imported() -> Iterator[Importer]:
    def load(name: str, source: str) -> types.ModuleType:
        module = sys.modules[name] = types.ModuleType(name)
        exec(source, vars(module))
        return module

    yield load
    for name in ("shelf", "timm.shelf", "own_app"):
        sys.modules.pop(name, None)


@pytest.mark.parametrize(
    ("source", "variable"),
    [
        ("def use(rows): global kept; kept = rows", "kept"),
        ("def use(rows): global kept; kept = rows.tolist()", "kept"),
        ("def use(rows): by_name['train'] = {'x': (rows, 1)}", "by_name"),
        ("def use(rows): Holder.shared = rows", "Holder.shared"),
        ("def use(rows): holder.rows = rows", "holder"),
        ("def use(rows, cache={}): cache[0] = rows", "use"),
        ("load = functools.cache(lambda: np.zeros(2))\ndef use(rows): load()", "load"),
    ],
)
def test_data_in_a_library_is_named(imported: Importer, source: str, variable: str) -> None:
    watcher = library_data.LibraryData()
    shelf = imported("shelf", TABLES + source)
    assert watcher.find(None, is_own) == ""

    shelf.use(np.zeros(200))

    assert watcher.find("train", is_own) == f"shelf.{variable} keeps data between messages"


def test_a_cache_of_python_itself_is_no_data_of_the_library_that_fills_it(imported: Importer) -> None:
    watcher = library_data.LibraryData()
    shelf = imported("shelf", "from urllib.parse import urlsplit")
    shelf.urlsplit.cache_clear()
    assert watcher.find(None, is_own) == ""

    for number in range(library_data.MANY_ITEMS):
        shelf.urlsplit(f"file:///{number}")

    assert watcher.find("train", is_own) == ""


@pytest.mark.parametrize(("kept", "finding"), [("len", ""), ("rows", "shelf.os keeps data between messages")])
def test_a_wrapped_module_is_no_data_unless_it_holds_some(
    imported: Importer, kept: str, finding: str
) -> None:
    watcher = library_data.LibraryData()
    wrapping = f"os = types.SimpleNamespace(**public | {{'original': os, 'walk': {kept}}})"
    source = "import os, types\ndef use(rows):\n    global os\n"
    source += "    public = {name: value for name, value in vars(os).items() if '__' not in name}\n"
    shelf = imported("shelf", source + "    " + wrapping)
    assert watcher.find(None, is_own) == ""

    shelf.use(np.zeros(2))

    assert watcher.find("train", is_own) == finding


def test_data_that_is_kept_in_a_later_round_is_named(imported: Importer) -> None:
    watcher = library_data.LibraryData()
    shelf = imported("shelf", TABLES)
    assert [watcher.find(message_type, is_own) for message_type in (None, "train", "train")] == [""] * 3

    shelf.by_name["train"] = np.zeros(2)

    assert "shelf.by_name" in watcher.find("train", is_own)


def test_a_library_that_is_imported_for_a_message_is_searched(imported: Importer) -> None:
    watcher = library_data.LibraryData()
    assert [watcher.find(message_type, is_own) for message_type in (None, "train")] == [""] * 2

    imported("shelf", "import numpy as np\nNAMES = list(range(500))\nrows = np.zeros(2)")

    assert "shelf.rows" in watcher.find("train", is_own)


def test_a_registry_with_the_apps_function_is_named(imported: Importer) -> None:
    watcher = library_data.LibraryData()
    imported("shelf", TABLES)
    imported("own_app", "import shelf\nshelf.by_name['load'] = lambda: 1")

    assert watcher.find(None, is_own) == "shelf.by_name keeps code of one edge's app"


@pytest.mark.parametrize(
    ("kept", "finding"),
    [
        ("list(range(500))", ""),
        ("[*range(500), numpy.zeros(2)]", "timm.shelf.by_name keeps data between messages"),
        ("[*range(500), lambda: 1]", "timm.shelf.by_name keeps code of one edge's app"),
    ],
)
def test_a_model_library_may_fill_a_table_but_keep_no_array_or_code(
    imported: Importer, monkeypatch: pytest.MonkeyPatch, kept: str, finding: str
) -> None:
    for name in [name for name in sys.modules if name.partition(".")[0] == "timm"]:
        monkeypatch.delitem(sys.modules, name)
    watcher = library_data.LibraryData()
    shelf = imported("timm.shelf", TABLES)
    assert watcher.find(None, is_own) == ""

    shelf.by_name["models"] = imported("own_app", f"import numpy\nkept = {kept}").kept

    assert watcher.find("train", is_own) == finding


def test_counters_constants_and_the_apps_own_data_are_no_reason_to_leave(imported: Importer) -> None:
    watcher = library_data.LibraryData()
    shelf, app = imported("shelf", TABLES), imported("own_app", "rows = []")
    assert watcher.find(None, is_own) == ""

    for message_type in ("train", "evaluate", "train"):
        vars(shelf).update(calls=shelf.calls + 1, kept=shelf.KERNEL)
        app.rows.append(np.zeros(200))
        assert watcher.find(message_type, is_own) == ""
