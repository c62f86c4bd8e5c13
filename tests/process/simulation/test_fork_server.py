"""Who pays for imports: the session's fork server for the tests, and a kept one for a user's simulations."""

import json
import os
import signal
from pathlib import Path

import pytest

from federation.system import forkserver
from tests.process import federations, running
from tests.process.conftest import Starter

pytestmark = pytest.mark.process

REPORTING_CLIENT = """
import json, os, pathlib, sys
import numpy

seen = {"edition": "first", "parent": os.getppid(), "inherited": hasattr(numpy, "changed_by_the_app")}
numpy.changed_by_the_app = True
with open(SIGNALS, "a") as signals:
    print(json.dumps(seen), file=signals)
"""

TWO_CELLS = """
import pathlib
import hanse
from federation.system import forks

forks.ANSWER_SECONDS = 86_400  # a busy machine would start processes without the server
first = hanse.simulate("../study", quiet=True)
client = pathlib.Path("../study/app/tiny/client_app.py")
client.write_text(client.read_text().replace('"first"', '"second"'))
second = hanse.simulate("../study", quiet=True)
assert first.metrics == second.metrics
"""


@pytest.mark.skipif(not hasattr(os, "pidfd_open"), reason="this build of Python has no fork server")
def test_commands_are_forks_of_the_sessions_server(tmp_path):
    """Without it all tests still pass, but take three times as long."""
    (tmp_path / "preloaded.py").write_text("import sys; print('tests.process.preload' in sys.modules)")
    run = running.Run(tmp_path, module="preloaded", environment={"PYTHONPATH": str(tmp_path)})
    assert run.wait() == 0, run.diagnostics()
    assert run.stdout == "True\n"


@pytest.mark.slow
@pytest.mark.promise("A notebook's second simulation does not import Hanse again, and has the edited app.")
def test_a_second_simulation_has_the_same_server_and_nothing_of_the_first_app(
    tmp_path: Path, start: Starter
) -> None:
    signals = tmp_path / "imports.jsonl"
    client = federations.CLIENT_APP + REPORTING_CLIENT.replace("SIGNALS", repr(str(signals)))
    files = federations.SimulationFiles(
        federations.honest(1), {"clusters": {"minimum": 1}}, client_app=client
    )
    files.write(tmp_path / "study")
    (tmp_path / "script.py").write_text(TWO_CELLS)
    variables = {forkserver.VARIABLE: "", "PYTHONPATH": f"{running.ROOT}:{tmp_path}"}

    kernel = start(module="script", environment=variables, server="none")

    assert kernel.wait() == 0, kernel.diagnostics()
    imports = [json.loads(line) for line in signals.read_text().splitlines()]
    # In each run, the check and the client import the app.
    assert [seen["edition"] for seen in imports] == ["first", "first", "second", "second"]
    assert not any(seen["inherited"] for seen in imports)
    (parent,) = {seen["parent"] for seen in imports}
    assert parent != kernel.process.pid
    assert [entry for entry in kernel.left_behind() if not entry.startswith("results ")] == []


@pytest.mark.slow
@pytest.mark.skipif(not hasattr(os, "pidfd_open"), reason="this build of Python has no fork server")
def test_a_killed_command_leaves_no_server(tmp_path: Path, start: Starter) -> None:
    program = "from hanse.simulation.local import fork_servers; import signal; fork_servers.begin()"
    (tmp_path / "script.py").write_text(f"{program}; print('begun', flush=True); signal.pause()")
    variables = {forkserver.VARIABLE: "", "PYTHONPATH": f"{running.ROOT}:{tmp_path}"}
    command = start(module="script", environment=variables, server="none")
    command.until(lambda: command.stdout, "the server began")
    assert command.left_behind()

    command.signal(signal.SIGKILL)

    command.until_nothing_is_left()
