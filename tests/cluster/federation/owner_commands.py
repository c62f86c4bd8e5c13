"""The commands of one edge's owner, from this checkout or from that of another release."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from tests.cluster.federation.trainings import Clusters

EDGE = "plant"
LOAD_IMAGES = """
import sys
from hanse.simulation.clusters.engine import choose, images  # their own paths differ between releases
from hanse.simulation.clusters import engine
choose.lab(sys.argv[1]).load([images.together(images.build(engine.TARGETS, print))], [sys.argv[2]])
"""


def run_hanse(
    clusters: Clusters, *arguments: object, source: Path | None = None
) -> subprocess.CompletedProcess[str]:
    """Run a command on the edge, as a script does. source: the checkout of another release."""
    command = [sys.executable, "-m", "hanse.cli.main", *map(str, arguments)]
    command += ["--kubeconfig", str(clusters.lab.kubeconfig(EDGE))]
    environment = os.environ | ({"PYTHONPATH": str(source)} if source else {})
    return subprocess.run(
        command, cwd=source, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True
    )
