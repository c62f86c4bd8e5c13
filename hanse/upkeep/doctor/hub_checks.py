"""The checks of a hub, in the order in which users read them."""

from __future__ import annotations

import asyncio
import collections

from coordinator.operator.enrollment import ca_rotation
from coordinator.operator.enrollment.certificate_records import Standing
from federation.api import cluster
from federation.api.statuses import conditions
from federation.kube import stores
from federation.system import releases
from federation.trust import bundle, pinning
from hanse.common.api_server import kube_api, lab_addresses
from hanse.common.session.errors import Refused
from hanse.hub.administration import ca_state, invitations, teams
from hanse.upkeep.doctor import common_checks, findings, history_checks, older_peers, probes, volume_checks
from hanse.upkeep.doctor.common_checks import Findings
from hanse.upkeep.doctor.installations import Installation


async def _services(hub: Installation) -> Findings:
    if not any(conditions.is_true(pod, "Ready") for pod in await hub.pods()):
        raise findings.NotChecked("no coordinator is ready")
    for name in (invitations.DOOR, kube_api.COORDINATOR):
        if not await common_checks.has_endpoint(hub, name):
            yield findings.failed(
                f"Service {name} leads to no pod",
                f"if {hub.kubectl('get pods -l hanse.dev/leader')} shows a leader, {hub.side.repair}; "
                "otherwise read the coordinator's log",
            )
    yield findings.ok("they lead to the leading coordinator")


async def _admission(hub: Installation) -> Findings:
    for entry in (await common_checks.needs(hub)).admission:
        kind, name = entry.split()
        live = await stores.find(hub.api, kind, name)
        if live is None or "Deny" not in live["spec"].get("validationActions", ["Deny"]):
            fault = "is missing" if live is None else "denies nothing"
            yield findings.failed(f"{entry} {fault}", hub.side.repair)
    yield findings.ok("the policies that restrict the coordinator are bound")


async def _certificates(hub: Installation) -> Findings:
    name = await hub.setting("ca_secret", invitations.CA_SECRET)
    try:
        state = await ca_state.status(hub.session, hub.namespace)
    except Refused as error:
        is_missing = await hub.find("Secret", name) is None
        yield findings.failed(f"Secret {name} is missing" if is_missing else str(error), ca_state.WAY_BACK)
        return
    phase, show = state.keyring.phase, f"see `{hub.session.command('ca', 'status')}`"
    if phase in (ca_rotation.Phase.PREPARED, ca_rotation.Phase.REPLACING):
        yield findings.warning(f"the CA waits in phase {phase}", "check that the coordinator runs")
    if unconfirmed := [member.name for member in state.members if member.standing is Standing.UNCONFIRMED]:
        yield findings.warning(f"the new CA is not confirmed by {findings.some(unconfirmed)}", show)
    elif state.keyring.successor is not None and state.behind:
        behind = findings.some([member.name for member in state.behind])
        yield findings.warning(f"the rotation of the CA has not reached {behind}", show)
    if unproven := [member.name for member in state.members if member.needs_token_after_leak]:
        yield findings.warning(f"after a leak of the CA, these need a token: {findings.some(unproven)}", show)
    renewal = f"run `{hub.session.command('ca', 'rotate')}`"
    if not state.place.rotates_itself:
        renewal = f"see why cert-manager does not renew it: {hub.kubectl('describe certificates')}"
    yield common_checks.validity("the CA", state.keyring.signer.certificate, renewal)


async def _address(hub: Installation) -> Findings:
    try:
        address = hub.hub_address or await invitations.external_address(hub.api, hub.namespace)
    except invitations.UntrustedAddress as error:
        yield findings.warning(error.CAUSE, error.NEXT_STEP)
        return
    except Refused:
        yield findings.warning(
            f"Service {invitations.DOOR} has no address outside the cluster",
            invitations.STEPS_TO_AN_ADDRESS,
        )
        return
    if not hub.hub_address and lab_addresses.is_hub(address):
        raise findings.NotChecked(f"only a lab's edges reach {address}; run this command on one of them")
    authority = await common_checks.certificate_in(hub, await hub.setting("ca_secret", invitations.CA_SECRET))
    if authority is None:
        raise findings.NotChecked("the hub has no CA")
    try:
        chain = await asyncio.to_thread(pinning.presented_chain, address, pinning.TIMEOUT_SECONDS)
        bundle.find_pinned(chain, bundle.pin(authority))
    except pinning.HubUnreachable as error:
        yield findings.failed(str(error), "if edges use another address, pass it with --hub HOST:PORT")
    except (pinning.HubNotTrusted, bundle.PinNotFound):
        yield findings.failed(
            f"{address} answers without this hub's CA",
            "let proxies and load balancers pass TLS through; after a restore, restart the coordinator",
        )
    yield findings.ok(f"this machine reaches the hub at {address}")


async def _clusters(hub: Installation) -> Findings:
    pending, absent = [], []
    by_version = collections.defaultdict(list)
    for edge in map(cluster.read_cluster, (await hub.api.list("EdgeCluster")).items):
        name, status = edge.name, edge.status
        if edge.acceptance == cluster.Acceptance.EXPELLED or status.has_left:
            continue
        if status.has_duplicate:
            yield findings.warning(
                f"two agents use the certificate of {name}", "ask its owner to switch the copy off"
            )
        if not status.is_connected:
            absent.append(name)
        elif edge.acceptance == cluster.Acceptance.PENDING:
            pending.append(name)
        else:
            by_version[status.agent.version if status.agent else "unknown"].append(name)
    if absent:
        yield findings.warning(
            f"not connected: {findings.some(absent)}", "ask their owners to run `hanse doctor --cluster`"
        )
    if pending:
        approve = hub.session.command("clusters", "approve", pending[0])
        yield findings.warning(
            f"not approved: {findings.some(pending)}", f"if you expect it, run `{approve}`"
        )
    for version, names in by_version.items():
        hub_version = (await probes.program(hub))["version"]
        if releases.read_minor(version) != releases.read_minor(hub_version):
            yield findings.warning(
                f"the hub is {hub_version}, and these are {version}: {findings.some(names)}",
                "upgrade the older side; only neighbouring versions work together",
            )
    yield findings.ok(f"{sum(map(len, by_version.values()))} connected")


async def _teams(hub: Installation) -> Findings:
    namespaces = await teams.namespaces(hub.api)
    for namespace in namespaces:
        name, labels = namespace["metadata"]["name"], namespace["metadata"].get("labels") or {}
        if name == hub.namespace:  # trainings are refused there
            continue
        next_step = f"run `{hub.session.command('teams', 'create', name)}`"
        if labels.get(teams.ENFORCE_LABEL) != teams.RESTRICTED:
            yield findings.failed(
                f"namespace {name} is missing the label {teams.ENFORCE_LABEL}={teams.RESTRICTED}, so its "
                "members can start a pod that reads the models of other teams",
                next_step,
            )
        elif labels.get(teams.TEAM_LABEL) != "true":
            yield findings.warning(f"nothing prevents the deletion of {name} with all its models", next_step)
    yield findings.ok("their namespaces allow only restricted pods" if namespaces else "there is no team yet")


async def _queues(hub: Installation) -> Findings:
    services = (await hub.api.list("ModelService")).items
    namespaces = {hub.namespace, *(service["metadata"]["namespace"] for service in services)}
    async for finding in common_checks.queues(hub, namespaces):
        yield finding


CHECKS: dict[str, common_checks.Check] = {
    "pods": common_checks.own_pods,
    "versions": common_checks.versions,
    "definitions": common_checks.definitions,
    "settings": common_checks.settings,
    "permissions": common_checks.permissions,
    "authorization": common_checks.authorization,
    "admission": _admission,
    "certificates": _certificates,
    "clock": common_checks.clock,
    "services": _services,
    "address": _address,
    "storage": lambda hub: common_checks.storage(hub, "models_class", None),
    "images": common_checks.images,
    "network policies": common_checks.network_policies,
    "shared volumes": lambda hub: volume_checks.shared_volumes(hub, "models_class"),
    "teams": _teams,
    "history": history_checks.finished_trainings,
    "queues": _queues,
    "clusters": _clusters,
    "older peers": older_peers.check,
}
