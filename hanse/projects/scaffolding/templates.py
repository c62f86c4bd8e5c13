"""What the federations of `hanse new --template` consist of."""

from __future__ import annotations

import enum
import importlib.util
import json
import random
from pathlib import Path

from federation.analytics import settings
from federation.analytics.training import newton
from hanse.apps.partitions import table_parts
from hanse.common.installed import bundled

EDGES = ("north", "south", "west")
EXAMPLE_ROWS = 150

_SOURCES = bundled.SIMULATIONS / "templates"

_RUN_CONFIG = """
      num-server-rounds: {rounds}
      label: {label}  # the column to predict (default: the last one)
      task: {task}  # classification or regression (default: the values of the label decide)
      ignore: {ignore}  # columns that the model must not see, separated by commas
      person: {person}  # a column such as a patient's number, whose rows are held out together; or none
      {time}  # a column of times, by which each edge holds out its latest rows; or none
      positive-probability: true  # with two classes, the served model also returns that of the positive one
      # threshold: 0.2  # with two classes, predict the positive one from this probability on
      # folds: 5  # for cross-validation with `hanse simulate . --sweep fold=0,1,2,3,4`
      # categories: "ward, diagnosis"  # columns whose numbers are codes
      # gaps: "-999; glucose: 0"  # values that mean "not measured", in all columns or in one
      # numbers: "dose"  # columns whose values are right, although they look like ids, codes or other units
      # optional-inputs: "smoker"  # columns that an edge may lack, or whose categories may be unknown
      # values: "outcome: 1=yes, 0=no; sex: w=f"  # if edges write the same in different ways"""
_ROUNDS, _NEWTON_ROUNDS, _WIDE_ROUNDS = 10, 20, 500
SPLIT_SEED = (
    "    split-seed: {number}  # differs between edges, for tables whose rows are often equal by nature\n"
)
TEST_SET = """\
  # server:
  #   data:
  #     path: test-set  # a directory with tables on which the hub evaluates each round
"""
IMAGES_RUN_CONFIG = """
      num-server-rounds: 10
      tune: last-layer  # or all; app/pyproject.toml has further settings
      classes: ""  # separated by commas (default: the names of the edges' folders)"""
_GROWING_ARRAYS = """\
  updateChecks:
    structure: Any  # an update has new trees, so its size varies
"""


class Template(enum.StrEnum):
    """For a predictor of tables, the value is the name of a library's module."""

    SKLEARN = "sklearn"
    TORCH = "torch"
    XGBOOST = "xgboost"
    IMAGES = "images"
    STUDY = "study"
    TEXT = "text"

    @property
    def directories(self) -> tuple[Path, ...]:
        if self in (Template.IMAGES, Template.STUDY, Template.TEXT):
            return (_SOURCES / self.value,)
        return _SOURCES / "common", _SOURCES / self.value

    @property
    def further_spec(self) -> str:
        return (_GROWING_ARRAYS if self is Template.XGBOOST else "") + TEST_SET

    @property
    def missing_package(self) -> str:
        """What the first run has to fetch; empty if the library is there."""
        if self is Template.IMAGES:
            return "the pretrained network, with timm,"
        if self is Template.TEXT:
            return "the base model, with transformers,"
        package = "formulaic" if self is Template.STUDY else self.value
        return "" if self is Template.SKLEARN or importlib.util.find_spec(package) else package

    def run_config(self, table: table_parts.Partition | None) -> str:
        """Return the lines below spec.app.runConfig."""
        is_wide = table is not None and table.coefficients > newton.MAXIMUM_COEFFICIENTS
        rounds = _ROUNDS if self is not Template.SKLEARN else _WIDE_ROUNDS if is_wide else _NEWTON_ROUNDS
        texts = (table.label, table.task, settings.listed(table.ignored)) if table else [""] * 3
        label, task, ignore = map(json.dumps, texts)
        answers = table.answers if table else {"person": "", "time": ""}
        person = json.dumps(answers["person"])
        time = f"time: {json.dumps(answers['time'])}" if answers["time"] else "# time: stamp"
        return _RUN_CONFIG.format(
            rounds=rounds, label=label, task=task, ignore=ignore, person=person, time=time
        )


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
