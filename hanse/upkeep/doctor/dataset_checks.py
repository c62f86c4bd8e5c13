"""Checks which files the datasets of an edge expose."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator

from edge_agent.policy import overlaps
from federation.api import dataset, sentences
from federation.runtime import pod_states
from hanse.common.session.errors import Error
from hanse.common.session.session import Session
from hanse.edge.datasets import uploads
from hanse.upkeep.doctor import findings, probes
from hanse.upkeep.doctor.common_checks import Findings
from hanse.upkeep.doctor.installations import Installation


def describe_overlaps(specs: Iterable[dataset.EdgeDatasetSpec]) -> Iterator[findings.Finding]:
    """An overlap is only a warning, because an owner may intend it."""
    for overlap in overlaps.find_all(specs):
        yield findings.warning(overlap.fault, overlaps.REMEDY)
    yield findings.ok("no two datasets declare the same files")


async def overlapping(edge: Installation) -> Findings:
    for finding in describe_overlaps(await _read_specs(edge)):
        yield finding


async def folders(edge: Installation) -> Findings:
    """Look into each PVC as a whole, because mounting a missing `subPath` would create it."""
    checked = []
    for spec in await _read_specs(edge):
        if (folder := spec.volume.persistent_volume_claim_folder) is None:
            continue
        try:
            state = await _read_state(edge, folder)
        except findings.NotChecked as error:  # the other folders may be readable
            yield findings.Finding(findings.Result.SKIPPED, f'dataset "{spec.name}": {error}')
            continue
        checked.append(spec.name)
        if state != "filled":
            yield findings.warning(
                f'folder "{folder.sub_path}" of dataset "{spec.name}" is {state} in PVC {folder.claim_name}',
                f"fix its subPath, or run `hanse datasets upload DIRECTORY {folder.claim_name} --folder "
                f"{folder.sub_path}`",
            )
    if checked:
        yield findings.ok(f"the folders of {sentences.listed(checked)} are not empty")
    else:
        yield findings.ok("no dataset is a folder of a PVC")


async def _read_state(edge: Installation, folder: dataset.ClaimFolderVolume) -> str:
    session, path = Session().with_api(edge.api), str(uploads.CLAIM / folder.sub_path)
    try:
        async with uploads.claim_pod(session, edge.namespace, folder.claim_name, "", read_only=True) as pod:
            report = await probes.run_in_pod(edge, pod, pod_states.CONTAINER, "folder", path)
    except Error as error:
        raise findings.NotChecked(f"no pod can look into PVC {folder.claim_name}: {error}") from error
    if "error" in report:
        raise findings.NotChecked(f'folder "{folder.sub_path}" cannot be listed: {report["error"]}')
    return str(report["state"])


async def _read_specs(edge: Installation) -> list[dataset.EdgeDatasetSpec]:
    specs = []
    for entry in (await edge.api.list("EdgeDataset", edge.namespace)).items:
        with contextlib.suppress(ValueError):  # the check of the offers reports an invalid dataset
            spec = dataset.EdgeDatasetSpec.model_validate(entry["spec"])
            if spec.volume.manifest():  # an older CRD prunes a kind of volume that it does not know
                specs.append(spec)
    return specs
