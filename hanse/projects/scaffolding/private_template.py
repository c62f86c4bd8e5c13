"""What the federation of `hanse new --template torch --private` has beside its app, a reviewed trainer."""

from __future__ import annotations

import json
from pathlib import Path

from federation.analytics.training import tasks
from hanse.apps.partitions import table_parts
from hanse.common.installed import bundled
from hanse.projects.scaffolding import trainer_columns
from hanse.simulation.local import reviewed_apps

SOURCE = bundled.SIMULATIONS / "templates" / "private-torch"

_EDGE = """\
# What the owner of this edge's data declares: a private dataset, and the app that may see all its persons.
apiVersion: hanse.dev/v1alpha1
kind: EdgeDataset
metadata:
  name: samples
  namespace: hanse
spec:
  name: samples
  volume:
    hostPath:
      path: data  # beside this file; `hanse handout` writes the files for real edges
  nodeConfig:
    data: $(MOUNT_PATH)
  declare:
    examples: {persons}  # about the number of persons; the hub reads it
  privacy:
    unit: Record  # each row is another person; otherwise replace this by recordKey: COLUMN
    headerLines: 1
    epsilon: "3"
    # noise: Shared  # with --masks: less noise, if the owners trust each other
    metrics: [{metric}]
    turnSeconds: 300  # several times as long as the app needs to start and answer
    replyTime: WhenReady  # remove this on a cluster: the time of a reply shows how many rows there are
---
apiVersion: hanse.dev/v1alpha1
kind: EdgePolicy
metadata:
  name: lab
  namespace: hanse
spec:
  rules:
    - name: reviewed-trainer
      datasets: [samples]
      apps:
        # A simulation takes the zeros for its app. On a cluster, write the digest of the reviewed app.
        digests: ["{digest}"]
      privacy:
        trainer: Reviewed
"""


def run_config(task: str) -> str:
    """Return the lines below spec.app.runConfig. A squared error needs smaller steps."""
    rate = 0.5 if task == tasks.REGRESSION else 2.0
    return f"\n      num-server-rounds: 20\n      learning-rate: {rate}"


def edge_manifests(rows: int, task: str) -> str:
    metric = '{name: loss, maximum: "2"}' if task == tasks.REGRESSION else "{name: accuracy}"
    return _EDGE.format(persons=int(float(f"{rows:.2g}")), metric=metric, digest=reviewed_apps.PLACEHOLDER)


def add_columns(directory: Path, partition: table_parts.Partition) -> list[str]:
    """Describe the written parts in columns.json. Return notes. Raises: SimulationError, OSError."""
    files = sorted(directory.glob("edges/*/data/*"))
    unused = [*partition.ignored, *partition.personal]
    columns, notes = trainer_columns.describe(files, partition.label, partition.task, unused)
    (directory / "app" / "columns.json").write_text(json.dumps(columns, indent=1) + "\n", "utf-8")
    return notes
