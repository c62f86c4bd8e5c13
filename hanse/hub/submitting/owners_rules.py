"""Finds out before a training is applied which owners will refuse its image, its packages or an unsigned app.

The hub knows only what owners publish. So each finding is a warning, and a sentence names what is unknown.
"""

from __future__ import annotations

import collections
from collections.abc import Iterator, Sequence

from federation.api import cluster, meta, sentences
from federation.api.owner_rules import images
from federation.apps import contents
from hanse.apps import packing


def selected(
    edge_clusters: Sequence[cluster.ClusterView], training: packing.Candidate
) -> list[cluster.ClusterView]:
    """Return the clusters that the training selects, and that offer its dataset."""
    selector = meta.LabelSelector.model_validate((training.spec.get("clusters") or {}).get("selector") or {})
    return [
        edge_cluster
        for edge_cluster in edge_clusters
        if selector.matches(edge_cluster.selectable_labels) and _offer(edge_cluster, training)
    ]


def warnings(
    edge_clusters: Sequence[cluster.ClusterView] | None, training: packing.Candidate
) -> Iterator[str]:
    """Yield one sentence for each kind of refusal. edge_clusters: None if the user may not list them."""
    unusual = " and ".join(
        name for name, is_there in (("image", training.image), ("packages", training.packages)) if is_there
    )
    if edge_clusters is None:
        if unusual:
            yield (
                f"not checked: whether owners allow the training's {unusual}, because you may not list "
                "clusters; the role hanse-clusters-view allows that"
            )
        return
    refusing, unknown = collections.defaultdict[str, list[str]](list), list[str]()
    for edge_cluster in selected(edge_clusters, training):
        name, offer = edge_cluster.name, _offer(edge_cluster, training)
        rules = offer.requirements if offer else ()
        fitting = [rule for rule in rules if not _unmet(rule, training)]
        if why := _why_unable(edge_cluster, training):
            refusing[f"cannot participate: {why}"].append(name)
        elif rules and not fitting:
            closest = min((_unmet(rule, training) for rule in rules), key=len)
            refusing[f"will refuse by the published rules, which {'; and which '.join(closest)}"].append(name)
        elif unusual and all(_hides_something(rule, training) for rule in fitting):
            unknown.append(name)
    for why, names in refusing.items():
        yield f"{sentences.listed(names)} {why}"
    if unknown:
        yield (
            f"not checked: whether {sentences.listed(unknown)} will allow the training's {unusual}; an owner "
            "can publish that with `publish: Requirements`, or try it with `hanse policy test`"
        )


def _offer(edge_cluster: cluster.ClusterView, training: packing.Candidate) -> cluster.ClusterDataset | None:
    return edge_cluster.status.find_dataset(training.spec["dataset"])


def _why_unable(edge_cluster: cluster.ClusterView, training: packing.Candidate) -> str:
    processor, lock = edge_cluster.status.processor, training.lock
    if lock is None or not lock.blobs:
        return ""
    python = edge_cluster.status.python or lock.python
    if lock.packages and not contents.runs_on(lock, contents.Target.of_image(processor, python)):
        if python not in lock.pythons:
            return (
                f"it has Python {python}, and the app is locked for {' and '.join(lock.pythons)}; "
                "`hanse app lock` says why, or adds it"
            )
        machines = lock.variant(python, has_gpu=True).machines
        return f"the app's packages are locked for {' and '.join(machines)} only"
    return ""


def _unmet(rule: cluster.Requirements, training: packing.Candidate) -> list[str]:
    """Return what completes "the rules, which"."""
    unmet, image, packages = [], training.image, training.packages
    if rule.signature and not training.is_signed:
        unmet.append("allow only signed apps (`hanse app sign`)")
    if image and rule.own_image:
        unmet.append(f"allow only the edge's own image, unless that is {image}")
    if image and rule.images is not None and not any(images.matches(p, image) for p in rule.images):
        unmet.append(f"allow the images {sentences.listed(rule.images) or 'of an empty list'}, not {image}")
    if packages is None:
        return unmet
    if rule.package_bytes == 0:
        return [*unmet, "allow no packages or files"]
    if forbidden := packages.not_among(rule.package_names):
        unmet.append(f"do not allow the packages {sentences.listed(forbidden)}")
    if rule.package_bytes is not None and packages.exceeds(rule.package_bytes):
        limit, size = sentences.size(rule.package_bytes), sentences.size(packages.size)
        unmet.append(f"allow {limit} of packages and files, not {size}")
    return unmet


def _hides_something(rule: cluster.Requirements, training: packing.Candidate) -> bool:
    return bool((training.image and rule.hides_images) or (training.packages and rule.hides_packages))
