"""A client that replies between its deaths does not use up its restarts, with and without filters."""

import pytest

from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]

BEGINNING = "def train(message, context):\n"
DIES = """\
    served.append(message)
    if len(served) > 1:
        os.kill(os.getpid(), signal.SIGKILL)
"""


def simulate(tmp_path, rule):
    app = federations.CLIENT_APP.replace(BEGINNING, BEGINNING + DIES)
    spec = {
        "app": {"source": {"path": "app"}, "runConfig": {"rounds": 4}},
        "client": {"maximumRestarts": 1},
        "clusters": {"minimum": 1},
    }
    files = federations.SimulationFiles(
        {"west": {}},
        spec,
        client_app="served = []\n" + app,
        policies={"west": [federations.allow_all() | rule]},
    )
    study = files.write(tmp_path / "study")
    return running.simulate(tmp_path, study, "--keep", "run")


@pytest.mark.parametrize("rule", [{}, {"release": {"arrays": ["*"], "replyIntervalSeconds": 1}}])
def test_a_training_completes_although_each_process_lasts_one_round(tmp_path, rule) -> None:
    run = simulate(tmp_path, rule)
    assert run.report["state"] == "Completed", run.diagnostics()
    assert (tmp_path / "run/logs/west.log").read_text().count("SIGKILL") >= 3
