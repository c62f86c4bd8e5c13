"""Stored rules save the time for a parser, and change no verdict."""

import json
import subprocess
import sys
from pathlib import Path

import celpy
import pytest
from celpy import celparser

from federation.api import rule_trees, rules

EXAMPLE = Path(__file__).parents[4] / "simulations" / "hospitals" / "training.yaml"
STORED = json.loads(rule_trees.FILE.read_text())


@pytest.fixture
def no_parser(monkeypatch):
    monkeypatch.setattr(celparser.CELParser, "CEL_PARSER", None)


def test_reading_a_manifest_builds_no_parser():
    program = (
        "import lark, pathlib, sys; lark.Lark.__init__ = lambda *_, **__: sys.exit('a parser was built')\n"
        "from hanse.simulation.local import scenario\n"
        "print(scenario.read(pathlib.Path(sys.argv[1])).title)"
    )
    done = subprocess.run([sys.executable, "-c", program, EXAMPLE.parent], capture_output=True, text=True)
    assert (done.stdout, done.stderr) == ("cardiology/hospitals\n", "")


def test_stored_trees_equal_those_of_the_real_parser(no_parser):
    rule_trees.use()
    stored = [celpy.Environment().compile(rule) for rule in STORED["rules"]]
    celparser.CELParser.CEL_PARSER = None
    assert stored and stored == [celpy.Environment().compile(rule) for rule in STORED["rules"]]


def test_an_unknown_rule_is_parsed(no_parser):
    assert rules.holds("self.stored != 7", {"stored": 6})


def test_trees_of_another_parser_are_not_used(no_parser, monkeypatch, tmp_path):
    wrong = json.loads(rule_trees.file_text(["1 > 2"]))["rules"]["1 > 2"]
    (tmp_path / "trees.json").write_text(json.dumps({"parser": "another", "rules": {"2 > 1": wrong}}))
    monkeypatch.setattr(rule_trees, "FILE", tmp_path / "trees.json")
    celparser.CELParser.CEL_PARSER = None
    assert rules.holds("2 > 1", {})
