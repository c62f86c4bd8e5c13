"""The checks that a hub and an edge share.

A check yields its faults, and last an `ok` that counts only if there was none. It may raise NotChecked.
"""

from __future__ import annotations

import base64
import dataclasses
import json
from collections.abc import AsyncIterator, Callable, Collection
from datetime import UTC, datetime

from cryptography import x509

from federation.api.owner_rules import images as image_names
from federation.api.statuses import conditions
from federation.kube import errors, kinds, stores
from federation.runtime import jobs
from federation.runtime import pods as workload_pods
from federation.system import releases, version
from federation.trust import certificates
from hanse.common import pods
from hanse.common.api_server import access_control
from hanse.common.installed import bundled
from hanse.edge.membership import storage_classes
from hanse.upkeep.doctor import findings, probes, requirements
from hanse.upkeep.doctor.installations import Installation

Findings = AsyncIterator[findings.Finding]
Check = Callable[[Installation], Findings]

OLDEST_KUBERNETES = (1, 31)
BINDING_SECONDS = 120
"""A claim that is younger may still get its volume."""


async def versions(installation: Installation) -> Findings:
    kubernetes = await installation.api.version()
    if releases.read_minor(kubernetes) < OLDEST_KUBERNETES:
        oldest = ".".join(map(str, OLDEST_KUBERNETES))
        yield findings.failed(f"Kubernetes is {kubernetes}", f"upgrade it to {oldest} or newer")
    running = (await probes.program(installation))["version"]
    if running == version.version():
        yield findings.ok(f"Hanse {running} on Kubernetes {kubernetes}")
    elif requirements.of_earlier_release(running, installation.side.name):
        upgrade = f"{version.VERSION} supports an upgrade from this version"
        yield findings.ok(f"Hanse {running} on Kubernetes {kubernetes}; {upgrade}")
    elif not releases.is_supported(running):
        yield findings.failed(
            f"the {installation.side.program} is {running}, and {version.VERSION} upgrades only "
            f"{releases.OLDEST} or later",
            f"first {releases.advise_upgrade(running)}",
        )
    else:
        yield findings.warning(
            f"the {installation.side.program} is {running}, and this command is {version.version()}",
            f"to check its resource definitions, permissions and policies, use the command of {running}",
        )


async def find_version(installation: Installation) -> str:
    """Return the installed version of Hanse. Without a running program, return the tag of its image."""
    try:
        return str((await probes.program(installation))["version"])
    except (findings.NotChecked, errors.Forbidden):
        return image_names.tag_of(installation.pod_spec["containers"][0]["image"])


async def needs(installation: Installation) -> requirements.Requirements:
    """Return what the installed release needs."""
    if installation.needs is None:
        installed = await find_version(installation)
        if releases.read_minor(installed) in (releases.OWN_MINOR, releases.NO_VERSION):
            installation.needs = installation.side.requirements_in(bundled.ROOT)
        else:
            installation.needs = requirements.of_earlier_release(installed, installation.side.name)
        if installation.needs is None:
            raise findings.NotChecked(f"this command does not know what Hanse {installed} needs")
    return installation.needs


async def definitions(installation: Installation) -> Findings:
    for name, fields in (await needs(installation)).fields.items():
        live = await stores.find(installation.api, "CustomResourceDefinition", name)
        if live is None:
            yield findings.failed(f"{name} is not installed", installation.side.repair)
        elif lacking := sorted(set(fields) - requirements.fields_of(live)):
            yield findings.failed(f"{name} lacks {findings.some(lacking)}", installation.side.repair)
    yield findings.ok("they have all fields of the installed release")


async def settings(installation: Installation) -> Findings:
    """The running program judges them, because its release may know other settings than this one."""
    side, text = installation.side, await installation.settings_text()
    try:
        document = {**json.loads(text)}
    except (ValueError, TypeError) as error:
        mistakes = [f"it is missing or no JSON object ({error})"]
    else:
        document.pop("proxy", None)  # it may have a password, and the API server logs commands
        report = await probes.ask(installation, "settings", side.settings_class, json.dumps(document))
        mistakes = report["errors"]
    if mistakes:
        yield findings.failed(
            f"the {side.program} cannot start with this config.json: {findings.some(mistakes)}",
            f"fix it with {installation.kubectl(f'edit configmap {side.deployment}')}",
        )
    yield findings.ok("config.json is valid")


async def own_pods(installation: Installation) -> Findings:
    name, replicas = installation.side.deployment, installation.deployment["spec"]["replicas"]
    present = await installation.pods()
    if not replicas:
        scale = installation.kubectl(f"scale deployment {name} --replicas 1")
        yield findings.failed(f"Deployment {name} is scaled to 0", f"start it with {scale}")
    elif len(present) < replicas:
        cause = conditions.get(installation.deployment.get("status"), "ReplicaFailure")["message"]
        yield findings.failed(
            f"Deployment {name} has {len(present)} of {replicas} pods{cause and ': '}{cause}",
            f"see {installation.kubectl(f'describe deployment {name}')}",
        )
    for pod in present:
        pod_name = pod["metadata"]["name"]
        if not conditions.is_true(pod, "Ready"):
            cause = pods.obstacle(pod)
            look = f"describe pod {pod_name}" if cause else f"logs {pod_name} --all-containers --tail 20"
            yield findings.failed(
                f"{pod_name} is not ready{cause and ': '}{cause}", f"see {installation.kubectl(look)}"
            )
        for container in pod["status"].get("containerStatuses") or ():
            if container.get("lastState", {}).get("terminated", {}).get("reason") == "OOMKilled":
                yield findings.warning(
                    f"container {container['name']} of {pod_name} ran out of memory",
                    f"raise its memory limit in Deployment {name}",
                )
    yield findings.ok(f"{len(present)} of {replicas} ready")


async def permissions(installation: Installation) -> Findings:
    namespace, account = installation.namespace, installation.pod_spec.get("serviceAccountName", "default")
    groups = ("system:authenticated", "system:serviceaccounts", f"system:serviceaccounts:{namespace}")
    lacking = []
    for permission in (await needs(installation)).permissions:
        role_kind, verb, qualified, name = permission.split(" ")
        resource, _, group = qualified.partition(".")
        plural, _, subresource = resource.partition("/")
        if not await installation.api.may(
            verb,
            kinds.Kind(group, "*", "", plural),
            namespace if role_kind == "Role" else "",
            name,
            subresource=subresource,
            user=f"system:serviceaccount:{namespace}:{account}",
            groups=groups,
        ):
            lacking.append(f"{verb} {resource}")
    if lacking:
        yield findings.failed(f"{account} may not {findings.some(lacking)}", installation.side.repair)
    yield findings.ok(f"{account} has all that it needs")


async def clock(installation: Installation) -> Findings:
    report = await probes.program(installation)
    yield findings.of_clock(report["node"], report["askedAt"], report["time"], report["answeredAt"])


async def images(installation: Installation) -> Findings:
    report, workload = await probes.trial(installation), installation.side.workload
    if "error" in report:
        yield findings.failed(
            f"a trial pod with the image of {workload}s does not start: {report['error']}",
            f"check the settings kubernetes.{workload}_image and kubernetes.image_pull_secrets",
        )
    yield findings.ok(f"{report['image']} starts")


async def network_policies(installation: Installation) -> Findings:
    side = installation.side
    names = (await needs(installation)).network_policies
    if missing := [name for name in names if await installation.find("NetworkPolicy", name) is None]:
        yield findings.failed(f"missing: {findings.some(missing)}", side.repair)
        return
    port = f"port {side.closed_port} of the {side.program}'s pod"
    if not (await probes.program(installation))["listens"]:
        raise findings.NotChecked(f"nothing listens on {port}")
    report = await probes.trial(installation)
    if "error" in report:
        raise findings.NotChecked("the trial pod did not start")
    if not report["blocked"]:
        yield findings.failed(
            f"not enforced: a trial pod reached {port}",
            f"look for one that allows too much with {installation.kubectl('get networkpolicies')}, or "
            "install a network plugin that enforces them, such as Calico or Cilium",
        )
    yield findings.ok(f"enforced: a trial pod cannot reach {port}")


async def storage(installation: Installation, setting: str, namespace: str | None) -> Findings:
    """Check Hanse's claims in a namespace (None: in all), and the StorageClass that a setting names."""
    api, labels = installation.api, f"{workload_pods.MANAGED_BY}={workload_pods.MANAGER}"
    for claim in (await api.list("PersistentVolumeClaim", namespace, labels=labels)).items:
        key, phase = stores.key_of(claim), claim["status"].get("phase")
        age = datetime.now(UTC) - datetime.fromisoformat(claim["metadata"]["creationTimestamp"])
        if phase == "Lost" or (phase != "Bound" and age.total_seconds() > BINDING_SECONDS):
            yield findings.Finding(
                findings.Result.FAILED if phase == "Lost" else findings.Result.WARNING,
                f"PVC {key.namespace}/{key.name} is {phase}",
                f"see `{installation.session.kubectl('-n', key.namespace, 'describe pvc', key.name)}`",
            )
    chosen, classes = await find_storage_class(installation, setting)
    if chosen not in classes:
        yield findings.failed(
            f"there is no StorageClass {chosen}" if chosen else "there is no default StorageClass",
            f"set kubernetes.{setting} to one of: {findings.some(classes)}"
            if classes
            else "install a storage provisioner",
        )
    yield findings.ok(f"new PVCs get StorageClass {chosen}")


async def find_storage_class(installation: Installation, setting: str) -> tuple[str, list[str]]:
    """Return the StorageClass of new PVCs, which is empty without a default, and all that exist."""
    classes = {
        entry["metadata"]["name"]: entry["metadata"].get("annotations") or {}
        for entry in (await installation.api.list("StorageClass")).items
    }
    mark = storage_classes.DEFAULT_MARK
    default = next((name for name, annotations in classes.items() if annotations.get(mark) == "true"), "")
    chosen = str(await installation.setting(setting, default))
    return chosen, list(classes)


async def authorization(installation: Installation) -> Findings:
    if await access_control.is_off(installation.api):
        yield findings.warning(access_control.FAULT, access_control.NEXT_STEP)
    yield findings.ok("the API server checks permissions")


async def queues(installation: Installation, namespaces: Collection[str]) -> Findings:
    """Check Kueue's queues in the namespaces in which Hanse has Deployments."""
    workloads = await jobs.find_kueue_kind(installation.api)
    if workloads is None:
        yield findings.ok("this cluster has no Kueue")
        return
    kind = dataclasses.replace(workloads, kind="LocalQueue", plural="localqueues")
    for namespace in sorted(namespaces):
        if any(
            queue["metadata"]["name"] == "default"
            for queue in (await installation.api.list(kind, namespace)).items
        ):
            yield findings.warning(
                f"LocalQueue {namespace}/default also takes Deployments, and Kueue refuses to update them",
                "give the queue another name, and use that in the hub's setting kubernetes.queue or in rules",
            )
    yield findings.ok("no LocalQueue takes Hanse's Deployments")


async def certificate_in(installation: Installation, secret_name: str) -> x509.Certificate | None:
    """Return the first certificate of a Secret; None if it has none that can be read."""
    secret = await installation.find("Secret", secret_name) or {}
    try:
        return certificates.load(base64.b64decode(secret["data"]["tls.crt"]))[0]
    except (KeyError, ValueError, certificates.InvalidCertificate):
        return None


def validity(title: str, certificate: x509.Certificate, next_step: str) -> findings.Finding:
    start, end = certificate.not_valid_before_utc, certificate.not_valid_after_utc
    return findings.of_validity(title, start, end, datetime.now(UTC), next_step)


async def has_endpoint(installation: Installation, service: str) -> bool:
    """Whether a Service leads to a pod."""
    labels = f"kubernetes.io/service-name={service}"
    slices = (await installation.api.list("EndpointSlice", installation.namespace, labels=labels)).items
    endpoints = (endpoint for entry in slices for endpoint in entry.get("endpoints") or ())
    return any(endpoint["conditions"].get("ready", True) for endpoint in endpoints)
