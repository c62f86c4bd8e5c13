"""`hanse ...` that waits for its own processes however long a busy machine takes to start them.

It leaves out the trial import of the app, whose new interpreter costs as much as the rest of a small run.
Runs with `as_installed` and the tests of `preflight` have it.
"""

import os
import sys

from hanse.apps.checks import probe
from hanse.cli import main
from hanse.simulation.local import engine

DAY_SECONDS = 86_400.0
GRACE_VARIABLE = "HANSE_TEST_LINK_GRACE"
"""After how many seconds without a link a cluster counts as lost, for tests that lose one."""


def wait_for_processes() -> None:
    probe.check = lambda *_, **__: None
    engine.START_SECONDS = DAY_SECONDS
    engine.LINK_GRACE_SECONDS = float(os.environ.get(GRACE_VARIABLE, DAY_SECONDS))


if __name__ == "__main__":
    wait_for_processes()
    if sys.argv[1:2] == ["simulate"] and "--timeout" not in sys.argv:
        sys.argv += ["--timeout", str(DAY_SECONDS)]
    main.main()
