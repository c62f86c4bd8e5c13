"""What the federations of `hanse new --template` consist of."""

from __future__ import annotations

import enum
import importlib.util
import json
import random
from pathlib import Path

from federation.apps import comparison
from hanse.session import bundled

EDGES = ("north", "south", "west")
EXAMPLE_ROWS = 150

_SOURCES = bundled.SIMULATIONS / "templates"
_READER = Path(comparison.__file__).parent / "dataset_statistics"
_READER_FILES = ("measures.py", "notation.py", "table_files.py", "table_formats.py", "tables.py", "tasks.py")

_RUN_CONFIG = """
      num-server-rounds: 10
      label: {label}  # the column to predict (default: the last one)
      task: {task}  # classification or regression (default: the values of the label decide)
      ignore: {ignore}  # columns that the model must not see, separated by commas"""
TEST_SET = """\
  # server:
  #   data:
  #     path: test-set  # a directory with tables on which the hub evaluates each round
"""
IMAGES_RUN_CONFIG = """
      num-server-rounds: 10
      classes: ""  # separated by commas (default: the names of the edges' folders)"""
_GROWING_ARRAYS = """\
  updateChecks:
    structure: Any  # an update has new trees, so its size varies
"""


class Template(enum.StrEnum):
    """For tables, the value is the name of a library's module."""

    SKLEARN = "sklearn"
    TORCH = "torch"
    XGBOOST = "xgboost"
    IMAGES = "images"

    @property
    def directories(self) -> tuple[Path, ...]:
        own = _SOURCES / self.value
        return (own,) if self is Template.IMAGES else (_SOURCES / "common", own)

    @property
    def further_spec(self) -> str:
        return (_GROWING_ARRAYS if self is Template.XGBOOST else "") + TEST_SET

    @property
    def missing_package(self) -> str:
        """What the first run has to fetch; empty if the library is there."""
        if self is Template.IMAGES:
            return "a pretrained network of 47 MB, with torchvision,"
        package = "scikit-learn" if self is Template.SKLEARN else self.value
        return "" if importlib.util.find_spec(self.value) else package


def run_config(label: str = "", ignore: str = "", task: str = "") -> str:
    """Return the lines below spec.app.runConfig."""
    return _RUN_CONFIG.format(label=json.dumps(label), ignore=json.dumps(ignore), task=json.dumps(task))


def add_confusion(app: Path) -> None:
    """Give the app for images the same metrics of classes as the apps for tables have."""
    (app / "images" / "confusion.py").write_bytes((_SOURCES / "common/app/tabular/confusion.py").read_bytes())


def add_reader(app: Path) -> None:
    """Copy Hanse's reader of tables into an app, which then does not depend on the release of an edge."""
    package = app / "tabular" / "reader"
    package.mkdir()
    (package / "__init__.py").write_text(
        '"""Reads CSV, Parquet and Excel files. Copied by `hanse new`."""\n', "utf-8"
    )
    for name in _READER_FILES:
        (package / name).write_bytes((_READER / name).read_bytes())


def example_table(edge: str) -> str:
    """Return made-up inspections of machines as CSV, with a text column and gaps."""
    generator = random.Random(edge)  # noqa: S311 - the same example each time
    lines = ["age,temperature,load,condition"]
    for _ in range(EXAMPLE_ROWS):
        age, heat = generator.randint(1, 12) + 3 * EDGES.index(edge), generator.gauss(0, 1)
        load, strain = generator.choice([("light", -1), ("normal", 0), ("heavy", 1)])
        scores = {"good": 0.3, "worn": (age - 10) / 3 + strain, "overheated": 2 * heat - 0.5}
        condition = max(scores, key=lambda name: scores[name] + generator.gauss(0, 0.4))
        temperature = "" if generator.random() < 0.05 else f"{60 + 8 * heat:.1f}"
        lines.append(f"{age},{temperature},{load},{condition}")
    return "\n".join(lines) + "\n"
