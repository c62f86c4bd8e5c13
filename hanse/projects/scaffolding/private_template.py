"""What the federation of `hanse new --template torch --private` has beside its app, a reviewed trainer."""

from __future__ import annotations

import json
from pathlib import Path

from federation.analytics import settings
from federation.analytics.training import tasks
from hanse.apps.analytics import simulated_columns
from hanse.apps.partitions import table_parts
from hanse.common.installed import bundled
from hanse.projects.scaffolding import trainer_columns
from hanse.simulation.local import reviewed_apps

SOURCE = bundled.SIMULATIONS / "templates" / "private-torch"

_BY_ROW = "unit: Record  # each row is another person; otherwise replace this by recordKey: COLUMN"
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
    {unit}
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


def edge_manifests(persons: int, task: str, person: str = "") -> str:
    """person: the column that says who a person is; empty if each row is one."""
    unit = f"recordKey: {json.dumps(person)}  # the rows with one value are one person" if person else _BY_ROW
    metric = '{name: loss, maximum: "2"}' if task == tasks.REGRESSION else "{name: accuracy}"
    return _EDGE.format(
        persons=int(float(f"{persons:.2g}")), unit=unit, metric=metric, digest=reviewed_apps.PLACEHOLDER
    )


def add_columns(directory: Path, partition: table_parts.Partition) -> list[str]:
    """Describe the written parts in columns.json. Return notes. Raises: SimulationError, OSError."""
    files = sorted(directory.glob("edges/*/data/*"))
    unused = [*partition.ignored, *partition.personal, *filter(None, [partition.person])]
    columns, notes = trainer_columns.describe(files, partition.label, partition.task, unused)
    (directory / "app" / "columns.json").write_text(json.dumps(columns, indent=1) + "\n", "utf-8")
    if not partition.person:
        notes.append(
            "each row counts as one person; if a person has several, set recordKey in each site.yaml"
        )
    if partition.by:  # no edge of a private dataset may report that it differs
        run_config = {"label": partition.label, "task": partition.task, "ignore": settings.listed(unused)}
        places = {file.parents[1].name: file.parent.resolve() for file in files}
        causes = simulated_columns.list_disagreements(run_config, places)
        notes += [f"warning: {cause}" for cause in causes]
    return notes
