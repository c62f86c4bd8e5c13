"""`hanse approve` approves nothing unasked, whichever of its three streams are terminals."""

import os
import pty
import sys
from pathlib import Path

import pytest

from federation.system import forkserver
from hanse.edge import machines
from tests.process import machines as sites
from tests.process import running

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine]

STREAMS = ("stdin", "stdout", "stderr")


@pytest.mark.promise("Nothing is approved without a typed yes or --yes")
def test_a_pipe_at_a_terminal_approves_nothing(tmp_path_factory: pytest.TempPathFactory) -> None:
    place: Path = tmp_path_factory.mktemp("m")
    (place / "data").mkdir()
    (place / "data" / "rows.csv").write_text("age\n63\n")
    keyboard, terminal = pty.openpty()
    with (
        os.fdopen(keyboard, "rb"),
        os.fdopen(terminal, "wb"),
        Path(os.devnull).open("r+b") as nothing,
        sites.federation(place, sites.write_training(place / "scenario")) as (hub, site),
    ):

        def approve(at_terminal: tuple[str, ...], *options: str) -> int:
            return running.Command(
                [sys.executable, "-m", "hanse.cli.main", "approve", "-q", sites.TRAINING, *options],
                directory=place,
                environment={**os.environ, machines.VARIABLE: str(site.directory)},
                server=forkserver.given(),
                **{name: terminal if name in at_terminal else nothing.fileno() for name in STREAMS},
            ).wait()

        site.join(hub.invitation())
        site.hanse("datasets", "offer", "numbers", place / "data")
        site.until(lambda: site.document("approve"))
        for at_terminal in (("stdin", "stderr"), ("stdin",), ("stderr",), ()):
            assert approve(at_terminal) == 2, at_terminal
        assert site.document("approve", "--decided") == []
        assert approve(("stdin", "stderr"), "--yes") == 0
        assert [verdict["result"] for verdict in site.document("approve", "--decided")] == ["Approved"]
