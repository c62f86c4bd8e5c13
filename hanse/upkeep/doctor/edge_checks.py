"""The checks of an edge and its gate, in the order in which users read them."""

from __future__ import annotations

from federation.api import sentences
from federation.api.statuses import conditions, reasons
from federation.runtime import interface
from hanse.edge.reviews import halts
from hanse.installation import edge_manifests
from hanse.upkeep.doctor import (
    common_checks,
    dataset_checks,
    findings,
    history_checks,
    probes,
    recovery_checks,
    rule_checks,
    volume_checks,
)
from hanse.upkeep.doctor.common_checks import Findings
from hanse.upkeep.doctor.installations import Installation

LOW_DISK_BYTES = 256 * 2**20


async def _certificates(edge: Installation) -> Findings:
    certificate = await common_checks.certificate_in(edge, edge_manifests.IDENTITY_SECRET)
    log = edge.kubectl(f"logs deployment/{edge_manifests.AGENT} --tail 20")
    if certificate is None:
        yield findings.failed("the agent has no certificate", f"see why it has not joined with {log}")
    else:
        next_step = f"the agent renews it when it reaches the hub; see {log}"
        yield common_checks.validity("the agent's certificate", certificate, next_step)


async def _address(edge: Installation) -> Findings:
    report = await probes.ask(edge, "hub", edge.side.settings_class, "/etc/hanse/config/config.json")
    if report["error"]:
        yield findings.failed(
            report["error"],
            f"check NetworkPolicy {edge_manifests.DOOR_POLICY} and your proxy, and ask the hub "
            "administrator to run `hanse doctor --cluster`",
        )
    yield findings.ok(f"the agent reaches its hub at {report['address']}")


async def _storage(edge: Installation) -> Findings:
    if await edge.setting("client_state") == edge_manifests.ClientState.POD:
        yield findings.ok("clients keep their state in their pods")
        return
    async for finding in common_checks.storage(edge, "client_state_class", edge.namespace):
        yield finding


async def _shared_volumes(edge: Installation) -> Findings:
    if await edge.setting("client_state") == edge_manifests.ClientState.POD:
        yield findings.ok("this edge creates no PVCs for its clients")
        return
    async for finding in volume_checks.shared_volumes(edge, "client_state_class"):
        yield finding


async def _gate(edge: Installation) -> Findings:
    name = edge_manifests.GATE
    gate = next((container for container in edge.pod_spec["containers"] if container["name"] == "gate"), None)
    if gate is None:
        yield findings.failed("the agent's pod has no gate", edge.side.repair)
        return
    if not any(mount["mountPath"].endswith("/claim") for mount in gate.get("volumeMounts") or ()):
        step = "run `hanse join --apply --client-state claim --storage-class NAME`"
        if await edge.setting("client_state") == edge_manifests.ClientState.POD:
            yield findings.warning("it has no PVC, so the audit log is lost with the agent's pod", step)
        else:
            claim = edge.kubectl(f"describe pvc {name}")
            yield findings.failed("it has no PVC, so trainings wait", f"fix what {claim} shows, or {step}")
    report = await probes.program(edge)
    if not report["listens"]:
        log = edge.kubectl(f"logs deployment/{edge_manifests.AGENT} -c gate --tail 20")
        yield findings.failed("it accepts no connections", f"see {log}")
    if not await common_checks.has_endpoint(edge, name):
        yield findings.failed(f"Service {name} leads to no pod, so clients cannot send", edge.side.repair)
    if "disk" in report and (free_bytes := report["disk"]["free"]) < LOW_DISK_BYTES:
        yield findings.warning(
            f"its volume has {free_bytes // 2**20} MiB left; when it is full, the gate sends nothing",
            f"run `hanse audit archive DIR`, or enlarge the PVC with {edge.kubectl(f'edit pvc {name}')}",
        )
    yield findings.ok("it accepts connections, and its audit log is on a volume with free space")


async def _gpus(edge: Installation) -> Findings:
    nodes = (await edge.api.list("Node")).items
    amounts = ((node.get("status") or {}).get("allocatable") or {} for node in nodes)
    if all(amount.get(interface.GPU, "0") == "0" for amount in amounts):
        yield findings.ok(f"no node offers {interface.GPU}")
        return
    if (result := await probes.gpu_trial(edge))["problem"]:
        yield findings.warning(f"{result['fault']}, so clients with a GPU fail", result["nextStep"])
    yield findings.ok("NVIDIA's driver finds a GPU in a trial pod")


async def _offers(edge: Installation) -> Findings:
    for resource in edge.side.resources:
        kind = resource.INFO.kind
        declared = (await edge.api.list(kind, edge.namespace)).items
        if not declared:
            yield findings.warning(f"there is no {kind}, so nothing trains", f"apply one in {edge.namespace}")
        for entry in declared:
            name, ready = entry["metadata"]["name"], conditions.get(entry.get("status"), "Ready")
            if halts.is_halt(entry):
                yield findings.warning(
                    "the edge is halted, so nothing runs", "run `hanse policy stop --all --undo`"
                )
            elif ready["status"] != "True":
                yield findings.warning(
                    f"{kind} {name} is not ready: {ready['message'] or 'the agent has not read it'}",
                    f"see {edge.kubectl(f'describe {kind.lower()} {name}')}",
                )
            elif ready["reason"] == reasons.EdgePolicyReason.QUEUE_IGNORED:
                yield findings.warning(
                    f"{kind} {name}: this cluster has no Kueue, so clients wait for no quota",
                    "install Kueue, or remove `queue` from the policy's rules",
                )
    yield findings.ok("all datasets and policies are ready")


async def _columns(edge: Installation) -> Findings:
    """The files are in the cluster's volumes, so this looks only at the manifests."""
    declared = (await edge.api.list("EdgeDataset", edge.namespace)).items
    names = [entry["metadata"]["name"] for entry in declared if not entry["spec"].get("columns")]
    if names:
        raise findings.NotChecked(
            f"this command cannot read the tables of {sentences.listed(names)}; if they have visits, names, "
            "ids, addresses or free text, set spec.columns"
        )
    yield findings.ok("each dataset has spec.columns")


CHECKS: dict[str, common_checks.Check] = {
    "pods": common_checks.own_pods,
    "versions": common_checks.versions,
    "definitions": common_checks.definitions,
    "settings": common_checks.settings,
    "permissions": common_checks.permissions,
    "authorization": common_checks.authorization,
    "certificates": _certificates,
    "clock": common_checks.clock,
    "address": _address,
    "storage": _storage,
    "failed trainings": history_checks.failed_trainings,
    "gate": _gate,
    "node loss": recovery_checks.node_loss,
    "guard": recovery_checks.guard,
    "images": common_checks.images,
    "network policies": common_checks.network_policies,
    "shared volumes": _shared_volumes,
    "GPUs": _gpus,
    "queues": lambda edge: common_checks.queues(edge, [edge.namespace]),
    "offers": _offers,
    "rules": rule_checks.omissions,
    "overlaps": dataset_checks.overlapping,
    "folders": dataset_checks.folders,
    "columns": _columns,
}
