"""Gives each cluster of a lab the images that it runs, and no others."""

from __future__ import annotations

import functools
import multiprocessing.pool
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from hanse.installation.distribution import cache, images
from hanse.simulation.lab import base, interface


@dataclass(frozen=True)
class ClusterImages:
    """clusters: those that get an archive. names: the images' names for pods, by target."""

    clusters: Mapping[Path, Sequence[str]]
    names: dict[str, str]

    def load(self, lab: base.Lab) -> None:
        for archive, clusters in self.clusters.items():
            lab.load([archive], clusters)


def build(
    targets: Sequence[str], edges: Sequence[str], on_progress: cache.Progress, models: Sequence[Path] = ()
) -> ClusterImages:
    """Build one archive for the hub and one for the edges, or raise ImagesMissing.

    A hub without edges gets all images, because it can join itself.
    """
    edge_targets = [target for target in targets if edges and images.TARGETS[target].runs_at_edges]
    hub_targets = [target for target in targets if target not in edge_targets]
    receivers: dict[Path, Sequence[str]] = {}
    names: dict[str, str] = {}
    for clusters, own_targets in (([interface.HUB], hub_targets), (edges, edge_targets)):
        if own_targets:
            archive, own_names = images.ready(own_targets, on_progress, models=models)
            receivers[archive] = clusters
            names |= own_names
    return ClusterImages(receivers, names)


def start_and_load(lab: base.Lab, plan: interface.LabSpec, progress: interface.Progress) -> None:
    """Build the default images while the clusters start, and load them."""
    lab.check(plan)
    on_progress = functools.partial(progress, "images")
    # Unlike an executor, this pool does not wait for the build after Ctrl-C or a failed start.
    with multiprocessing.pool.ThreadPool(1) as thread:
        building = thread.apply_async(build, (images.DEFAULT, plan.edges, on_progress))
        lab.up(plan, progress)
        built = building.get()
    on_progress("loading")
    built.load(lab)
