"""Which lines of an app a client offers. Each test has a new interpreter, because imports decide that."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

_CLIENT = """
import json, pathlib, runpy, sys
from edge_agent.client.connection import app_output
from federation.telemetry import logs

logs.configure("client")
lines = app_output.Lines()
with app_output.collected(lines, pathlib.Path(sys.argv[1])):
    logs.get_logger("edge_agent.client").info("of Hanse")
    runpy.run_path(sys.argv[1] + "/client_app.py")
print(json.dumps(list(lines.take().lines)))
"""

_APP = """
import logging, sys, warnings
{imports}

print("left out: mrs-meier.dcm")
print("a rare class", file=sys.stderr)
warnings.warn("unknown category Meier")
logging.info("%d rows", 31)
"""


def offered(directory: Path, imports: str) -> list[str]:
    (directory / "client_app.py").write_text(_APP.format(imports=imports))
    done = subprocess.run(
        [sys.executable, "-c", _CLIENT, directory], capture_output=True, text=True, check=True
    )
    assert "mrs-meier" in done.stdout and "category Meier" in done.stderr, "the owner's log has all"
    return json.loads(done.stdout.splitlines()[-1])


def test_an_app_offers_what_it_prints_and_logs(tmp_path: Path) -> None:
    printed, to_stderr, warning, *_, logged = offered(tmp_path, "from federation import tables")
    assert (printed, to_stderr, logged) == ("left out: mrs-meier.dcm", "a rare class", "INFO root: 31 rows")
    assert "unknown category Meier" in warning


@pytest.mark.promise("What a template prints for the owner stays at the edge")
@pytest.mark.parametrize("module", ["measuring", "exact_sums", "disclosure.errors"])
def test_a_template_offers_only_what_its_author_logs(tmp_path: Path, module: str) -> None:
    """The templates of 0.4.0 import the first or the second module, and later ones the third."""
    advice, logged = offered(tmp_path, f"import federation.tables.{module}")
    assert "logging.info" in advice
    assert logged == "INFO root: 31 rows"
