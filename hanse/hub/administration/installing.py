"""Installs or upgrades a hub, and waits until edges can join it."""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Sequence

from federation.api import sentences
from federation.api.owner_rules import images
from federation.api.statuses import conditions, server_pods
from federation.kube import client, errors, stores
from federation.wire.network import addresses
from hanse.common.api_server import access_control, kube_api
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.hub import hub_settings
from hanse.hub.administration import hub_manifests, invitations, overlays, pull_secrets, teams
from hanse.installation import api_server_ports, applying, image_tags, upgrades

NAMESPACE = kube_api.HUB_NAMESPACE
POLL_SECONDS = 1.0

_PODS = ",".join(f"{key}={value}" for key, value in addresses.HUB_PODS.items())
_LEADERS = f"{_PODS},hanse.dev/leader=true"
_HELM_RELEASE = "meta.helm.sh/release-name"


@dataclasses.dataclass(frozen=True)
class Hub:
    """A hub that runs. address: HOST:PORT for edges; empty while its Service has none.

    new_tag: of its images, if this installation has changed it to another than the version's.
    """

    registry: str
    address: str
    is_new: bool
    new_tag: str = ""


async def install(
    session: Session, options: hub_manifests.Options, login: pull_secrets.Login | None, timeout_seconds: float
) -> Hub:
    """Apply the hub's objects, and wait for its pods. Raises: Refused before any change; Failed."""
    api = session.api
    installed = await _find(api)
    upgrades.check_installed("hub", images.tag_of(installed.image))
    if login is not None and not options.pull_secret:
        names = hub_settings.kubernetes_setting(installed.settings or {}, "image_pull_secrets")
        options = dataclasses.replace(options, pull_secret=names[0] if names else pull_secrets.DEFAULT_NAME)
    registry = hub_manifests.registry_of(options, installed)
    options = dataclasses.replace(
        options, image_tag=options.image_tag or _choose_tag(session, registry, installed)
    )
    setup, programs = hub_manifests.setup(), hub_manifests.programs(options, installed)
    await access_control.warn_if_off(api, session.note)
    await _check(api, options, installed, [*setup, *programs], has_login=login is not None)
    await _check_architecture(session, options.image_tag, registry)

    session.reporter.progress(f"applying the hub's objects, with the images of {registry}")
    for manifest in setup:
        await applying.apply(api, manifest)
    if login is not None:
        await api.apply(pull_secrets.secret_of(login, registry, options.pull_secret, NAMESPACE))
    ports = await api_server_ports.find(api)
    for manifest in programs:
        await applying.apply(
            api, await applying.as_owner_has_it(api, api_server_ports.allow(manifest, ports))
        )
    settings = hub_manifests.settings_of(options, installed)
    if secrets := hub_settings.kubernetes_setting(settings, "image_pull_secrets"):
        for team in await teams.namespaces(api):
            await pull_secrets.copy_to_team(session, secrets, NAMESPACE, team["metadata"]["name"])

    await _wait(session, timeout_seconds)
    try:
        address = await invitations.external_address(api, NAMESPACE, session.note)
    except Refused:
        address = ""
    new_tag = "" if options.image_tag == images.tag_of(installed.image) else options.image_tag
    return Hub(registry, address, is_new=installed.deployment is None, new_tag=new_tag)


def _choose_tag(session: Session, registry: str, installed: hub_manifests.Installed) -> str:
    """Return the tag that this clone has pushed, or else the installed one. Empty: the version's."""
    if pushed := image_tags.load_pushed(registry):
        if image_tags.is_of_this_source(pushed):
            return pushed
        session.note(
            f"this clone has changed; to install its code, first run `make images REGISTRY={registry}`"
        )
    if installed.deployment and invitations.registry_of(installed.deployment) == registry:
        return image_tags.keep_build(images.tag_of(installed.image))
    return image_tags.keep_build(pushed)


async def _check_architecture(session: Session, tag: str, registry: str) -> None:
    """Raise Refused if no node can run the images."""
    built = image_tags.read_architectures(tag)
    if not built:
        session.reporter.progress(
            "the images' architecture is not checked, because their tag does not include it"
        )
        return
    try:
        nodes = (await session.api.list("Node")).items
    except errors.Forbidden:
        session.note("the images' architecture is not checked, because you may not list nodes")
        return
    present = image_tags.read_node_architectures(nodes)
    others = sorted(present - set(built))
    if not others:
        return
    fact = f"the images are for {' and '.join(built)}"
    if present.isdisjoint(built):
        raise Refused(
            f"{fact}, and the nodes have {' and '.join(others)}; first run "
            f"`make images REGISTRY={registry} ARGS='--platform linux/{others[0]}'`"
        )
    session.note(f"{fact}, so keep Hanse's pods off the nodes with {' and '.join(others)} by a nodeSelector")


async def _find(api: client.Client) -> hub_manifests.Installed:
    has_settings = await stores.find(api, "ConfigMap", kube_api.COORDINATOR, NAMESPACE) is not None
    return hub_manifests.Installed(
        await stores.find(api, "Deployment", kube_api.COORDINATOR, NAMESPACE),
        await stores.find(api, "Service", invitations.DOOR, NAMESPACE),
        await hub_settings.read(api, NAMESPACE) if has_settings else None,
    )


async def _check(
    api: client.Client,
    options: hub_manifests.Options,
    installed: hub_manifests.Installed,
    manifests: Sequence[client.Object],
    *,
    has_login: bool,
) -> None:
    """Raise Refused if the installation would fail, or would harm the hub that is there."""
    if installed.deployment and _HELM_RELEASE in (installed.deployment["metadata"].get("annotations") or {}):
        raise Refused("Helm has installed this hub; change or upgrade it with `helm upgrade`")
    if denied := await applying.describe_missing_permissions(api, manifests):
        raise Refused(denied)
    if lost := await overlays.list_lost_settings(
        api, hub_manifests.registry_of(options, installed), installed
    ):
        raise Refused(
            f"nothing was changed: this hub has settings that `hanse install` would drop "
            f"({sentences.listed(lost, 5)}); "
            "upgrade it with your overlay or file, as docs/operate/backup-upgrade.md shows"
        )
    domain = hub_manifests.settings_of(hub_manifests.Options(), installed).get("trust_domain")
    if options.trust_domain not in ("", domain) and await _exists(api, "Secret", invitations.CA_SECRET):
        raise Refused(
            f"--trust-domain: this hub already has a CA for {domain}; docs/reference/details/installation.md "
            "shows how to replace it before the first edge joins"
        )
    if options.pull_secret and not has_login and not await _exists(api, "Secret", options.pull_secret):
        raise Refused(
            f"--pull-secret: there is no Secret {options.pull_secret} in {NAMESPACE}; to create it, add "
            "--registry-user USER"
        )


async def _exists(api: client.Client, kind: str, name: str) -> bool:
    return await stores.find(api, kind, name, NAMESPACE) is not None


async def _wait(session: Session, timeout_seconds: float) -> None:
    """Return when all pods are new and ready, and one of them leads. Raises: Failed."""
    last_obstacle = ""
    try:
        async with asyncio.timeout(timeout_seconds):
            while obstacle := await _obstacle(session.api):
                if obstacle != last_obstacle:
                    session.reporter.progress(obstacle)
                    last_obstacle = obstacle
                await asyncio.sleep(POLL_SECONDS)
    except TimeoutError as error:
        pods = session.kubectl("-n", NAMESPACE, "describe", "pods")
        raise Failed(
            f"the hub is applied, but is not running after {timeout_seconds:g} s "
            f"({last_obstacle or 'no answer yet'}); see `{pods}`, and run this command again"
        ) from error


async def _obstacle(api: client.Client) -> str:
    """Return what the hub waits for; empty if it runs."""
    deployment = await api.get("Deployment", kube_api.COORDINATOR, NAMESPACE)
    pods = (await api.list("Pod", NAMESPACE, labels=_PODS)).items
    if (failure := conditions.get(deployment.get("status"), "ReplicaFailure"))["status"] == "True":
        return f"the cluster does not create the hub's pods: {failure['message']}"
    state = server_pods.of_pods(deployment, deployment["spec"]["replicas"], "", "")
    if state.progress is not conditions.Progress.READY:
        return server_pods.fault_of(pods) or "waiting for the hub's pods"
    leaders = (await api.list("Pod", NAMESPACE, labels=_LEADERS)).items
    has_leader = any("deletionTimestamp" not in pod["metadata"] for pod in leaders)
    return "" if has_leader else "waiting until the hub's pods have elected a leader"
