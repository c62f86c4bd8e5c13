"""Builds the Kubernetes objects of a workload: a Job, its pod, and what the pod needs. Pure.

The Job is created suspended. Its other objects refer to it as their owner and are created before the Job is
resumed, the NetworkPolicy first. So no pod ever runs without its policy, and deleting the Job deletes
everything, even if the process that created it crashed halfway.
"""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import hashlib
import ipaddress
import json
import pathlib
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from federation.api import meta
from federation.api.fields import gpus
from federation.runtime import interface, pod_defaults, pod_states, queued_jobs
from federation.system import library_settings
from federation.wire.network import cloud_metadata

Object = dict[str, Any]

MANAGED_BY = "app.kubernetes.io/managed-by"
MANAGER = "hanse"
LOG_OWNER_ANNOTATION = "hanse.dev/log-owner"
"""On a Job: the object with which its last lines are kept and deleted; empty if the caller deletes them."""
KEEP_LOG: Mapping[str, str] = {LOG_OWNER_ANNOTATION: ""}
"""The annotation of a workload whose last lines are kept until the caller deletes them."""
COMPONENT = "app.kubernetes.io/component"
LOG_KEY = "log"
WORKLOAD_LABEL = "hanse.dev/workload"
OWNER_LABEL = "hanse.dev/runtime"
"""The label with the owner of a workload. A hub and an edge may share a cluster, and must not delete each
other's objects.
"""

NOT_INJECTED = {"sidecar.istio.io/inject": "false", "istio.io/dataplane-mode": "none"}
"""Pod labels that disable Istio's sidecar and its ambient mode. NetworkPolicies would block its tunnel."""

NOT_INJECTED_ANNOTATIONS = {"linkerd.io/inject": "disabled", "sidecar.istio.io/inject": "false"}
"""Annotations that disable the sidecars of Linkerd and of Istio versions that ignore the label.

Hanse's connections are already encrypted and authenticated from end to end, and a sidecar would keep running
after the program has ended.
"""

USER = 65532
"""The numeric user and group of Hanse's images. Pod Security `restricted` requires an explicit
user above 0.
"""

GRACE_SECONDS = 10
"""How long a container may take to stop. Programs save important data as they go."""

NO_NAME_SERVER: Mapping[str, Any] = {
    "dnsPolicy": "None",
    "dnsConfig": {
        "nameservers": ["127.0.0.1"],
        "options": [{"name": "timeout", "value": "1"}, {"name": "attempts", "value": "1"}],
    },
}
"""For pods whose NetworkPolicy blocks the cluster's name servers. Each DNS query would wait for its timeout,
and libraries send many. Nothing listens at 127.0.0.1, so a lookup fails at once.
"""

SHARED_MEMORY = pathlib.PurePosixPath("/dev/shm")  # noqa: S108  (a volume of this pod)

GKE_DRIVER_DIRECTORY = "/usr/local/nvidia/lib64"
"""Where GKE mounts NVIDIA's libraries. Unlike NVIDIA's runtime, it does not tell the dynamic linker."""

CLAIM_LABEL = "claim.hanse.dev/"
"""Prefix of a pod label. The label is followed by the name of a claim that only one node at a
time can mount.
"""

BLOB_PART_BYTES = 720 * 1024
"""The size of a part. A ConfigMap is limited to 1 MiB, which a part does not exceed even as base64 in a
request.
"""


LOST_NODE_SECONDS = 30
"""How long an edge's pod stays on a node that does not answer. Kubernetes' own 300 s are all the time that a
hub waits for the edge.
"""

OPENSHIFT = "security.openshift.io/v1"
"""An API server with this API assigns users and groups to each namespace, and rejects others."""


@dataclasses.dataclass(frozen=True, slots=True)
class Platform:
    """The cluster's features, and its administrator's settings for all pods.

    assigns_users: the API server chooses the numeric user and groups of each pod.
    restarts_in_place: a container may define after which exit codes it restarts (Kubernetes 1.34 and later).
    runtime_class, priority_class: names of a RuntimeClass and a PriorityClass; empty for the defaults.
    image_pull_secrets: names of Secrets with the credentials of registries, in each pod's namespace.
    home_namespace: where the owner's `pod_defaults` are; empty if there are none.
    environment: what the owner and the namespace ask of model servers. A Job's is read when it is created.
    owner: a reference to the object with which Kubernetes deletes all workloads; None if they have no owner.
    """

    assigns_users: bool = False
    restarts_in_place: bool = True
    runtime_class: str = ""
    priority_class: str = ""
    image_pull_secrets: tuple[str, ...] = ()
    home_namespace: str = ""
    environment: pod_defaults.Environment = dataclasses.field(default_factory=pod_defaults.Environment)
    owner: Object | None = None


def leaving_lost_nodes(tolerations: Sequence[Mapping[str, Any]]) -> tuple[Mapping[str, Any], ...]:
    """Return these tolerations with LOST_NODE_SECONDS for a lost node, unless they have their own time."""
    named = {toleration.get("key") for toleration in tolerations}
    added = (
        {"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": LOST_NODE_SECONDS}
        for key in ("node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready")
        if key not in named
    )
    return (*tolerations, *added)


def selector(owner: str) -> str:
    """Return the label selector for all objects of an owner's workloads."""
    return f"{MANAGED_BY}={MANAGER},{OWNER_LABEL}={owner}"


def owned(workload: interface.Workload, owner: str) -> interface.Workload:
    """Return the workload with its owner's label on each object."""
    labels = {**workload.pod.labels, OWNER_LABEL: owner}
    return dataclasses.replace(workload, pod=dataclasses.replace(workload.pod, labels=labels))


def labels_of(workload: interface.Workload) -> dict[str, str]:
    return {**workload.pod.labels, MANAGED_BY: MANAGER, WORKLOAD_LABEL: workload.name}


def job(workload: interface.Workload, platform: Platform = Platform()) -> Object:
    """Return the suspended Job. `resume` lets it create its pod."""
    if not platform.restarts_in_place:
        workload = dataclasses.replace(workload, pod=dataclasses.replace(workload.pod, restarts_in_place=0))
    metadata = _metadata(workload, workload.name)
    if platform.owner is not None:
        metadata["ownerReferences"] = [platform.owner]
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": metadata,
        "spec": {
            "suspend": True,
            "backoffLimit": 0,
            "parallelism": 1,
            "completions": 1,
            "podReplacementPolicy": "Failed",
            "template": {
                "metadata": {"labels": _pod_labels(workload), "annotations": _pod_annotations(workload)},
                "spec": _pod_spec(workload, platform),
            },
        },
    }


def pod(workload: interface.Workload, platform: Platform = Platform()) -> Object:
    """Return a workload's pod without a Job, for a command that waits for it. It has no belongings."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": workload.name,
            "namespace": workload.pod.namespace,
            "labels": _pod_labels(workload),
            "annotations": _pod_annotations(workload),
        },
        "spec": _pod_spec(workload, platform),
    }


def rejects_restart_rules(refusal: str) -> bool:
    """Whether an API server rejected a Job because it does not know the fields for restarts in place."""
    return 'unknown field "spec.template.spec.containers[0].restartPolicyRules"' in refusal


def resume() -> Object:
    """Return the merge patch that resumes a Job, so that it creates its pod."""
    return {"spec": {"suspend": False}}


def dependents(workload: interface.Workload, job_uid: str) -> list[Object]:
    """Return the objects that must exist before the pod, owned by the Job, in the order of their creation."""
    objects = [_network_policy(workload)]
    if workload.files:
        objects.append(_secret(workload, files_name(workload.name), workload.files))
    for directory, files in workload.pod.secret_directories.items():
        objects.append(_secret(workload, secret_name(workload.name, directory), files))
    if (preparation := workload.pod.preparation) is not None and preparation.files:
        objects.append(
            _secret(workload, secret_name(workload.name, interface.PREPARATION_FILES), preparation.files)
        )
    for directory, content in workload.pod.blobs.items():
        objects.extend(_blob(workload, directory, content))
    owner = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "name": workload.name,
        "uid": job_uid,
        "controller": True,
        "blockOwnerDeletion": True,
    }
    for manifest in objects:
        manifest["metadata"]["ownerReferences"] = [owner]
    return objects


def keep_log(api_version: str, kind: str, name: str, uid: str) -> dict[str, str]:
    """Return the annotation of a workload whose last lines are kept as long as this object exists."""
    owner = {"apiVersion": api_version, "kind": kind, "name": name, "uid": uid}
    return {LOG_OWNER_ANNOTATION: json.dumps(owner)}


def kept_log(job: Mapping[str, Any], lines: Sequence[str]) -> Object | None:
    """Return the ConfigMap for the last lines of a Job that ended; None if they are not to be kept.

    With KEEP_LOG the lines may quote an owner's data, so the ConfigMap is empty, and only lets those who may
    not list Secrets find the `kept_log_secret` of the same name.
    """
    metadata = job["metadata"]
    owner = (metadata.get("annotations") or {}).get(LOG_OWNER_ANNOTATION)
    if owner is None or not lines:
        return None
    labels = dict(metadata.get("labels") or {})
    for name in (WORKLOAD_LABEL, OWNER_LABEL):  # otherwise it would be deleted with the workload
        labels.pop(name, None)
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": log_name(metadata["name"]),
            "namespace": metadata["namespace"],
            "labels": {**labels, MANAGED_BY: MANAGER, COMPONENT: f"{labels.get(COMPONENT, 'workload')}-log"},
            **({"ownerReferences": [json.loads(owner)]} if owner else {}),
        },
        **({"data": {LOG_KEY: _join_lines(lines)}} if owner else {}),
    }


def kept_log_secret(config_map: Mapping[str, Any], lines: Sequence[str]) -> Object:
    """Return the Secret with the lines of a `kept_log` that was created empty. It is deleted with that."""
    metadata = config_map["metadata"]
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": metadata["name"], "uid": metadata["uid"]}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {key: metadata[key] for key in ("name", "namespace", "labels")}
        | {"ownerReferences": [owner]},
        "data": {LOG_KEY: base64.b64encode(_join_lines(lines).encode(errors="replace")).decode()},
    }


def _join_lines(lines: Sequence[str]) -> str:
    return "".join(f"{line}\n" for line in lines)


def log_name(workload: str) -> str:
    return f"{workload}-log"


def workload_name(obj: Mapping[str, Any]) -> str:
    """Return the name of an object's workload; empty if it has none."""
    return str((obj["metadata"].get("labels") or {}).get(WORKLOAD_LABEL) or "")


def owner_of(obj: Mapping[str, Any]) -> str:
    """Return the owner of an object's workload; empty if Hanse did not create it."""
    return str((obj["metadata"].get("labels") or {}).get(OWNER_LABEL) or "")


def owner_test_patch(owner: str) -> list[Object]:
    """Return a JSON patch that changes nothing, and fails for another owner's object."""
    path = f"/metadata/labels/{OWNER_LABEL.replace('~', '~0').replace('/', '~1')}"
    return [{"op": "test", "path": path, "value": owner}]


def was_never_resumed(job: Mapping[str, Any]) -> bool:
    """Whether a Job was created but never resumed, because its creator ended before all objects existed."""
    if queued_jobs.is_submitted(job):
        return False
    return bool(job["spec"].get("suspend")) and not (job.get("status") or {}).get("startTime")


def files_name(workload: str) -> str:
    return f"{workload}-files"


def secret_name(workload: str, directory: pathlib.PurePath) -> str:
    """Return the name of the Secret for one of `secret_directories`. It can be computed again at any time."""
    return f"{workload}-{hashlib.sha256(str(directory).encode()).hexdigest()[:8]}"


def is_for_one_node(claim: Mapping[str, Any]) -> bool:
    """Whether only the pods of one node at a time can mount this PersistentVolumeClaim."""
    modes = (claim.get("status") or {}).get("accessModes") or claim["spec"].get("accessModes") or ()
    return bool(modes) and not {"ReadWriteMany", "ReadOnlyMany"} & set(modes)


def claim_labels(claims: Sequence[str]) -> dict[str, str]:
    """Return the pod labels by which pods find others that use one of these claims."""
    return {CLAIM_LABEL + _label_name(claim): "" for claim in claims}


def claim_affinity(claims: Sequence[str]) -> Object:
    """Return the affinity that places a pod on the node where other pods already use these claims.

    The scheduler does not consider where a volume is attached. On another node, the pod would wait until all
    others have ended. This is only a preference, because some storage claims ReadWriteOnce but can be used
    from every node (NFS); there a pod must not wait for a full node.
    """
    terms = [
        {
            "weight": 100,
            "podAffinityTerm": {
                "labelSelector": {"matchLabels": {label: value}},
                "topologyKey": "kubernetes.io/hostname",
            },
        }
        for label, value in claim_labels(claims).items()
    ]
    return {"podAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}


def secret_data(files: Mapping[str, bytes]) -> dict[str, str]:
    return {name: base64.b64encode(content).decode() for name, content in files.items()}


def requests_of(resources: interface.Resources) -> dict[str, str]:
    """Return the pod's requests: the workload's requests, or small ones, never above a limit.

    Without a request Kubernetes uses the limit, so a limit such as the maximum in an owner's policy would
    reserve resources that the workload did not request. For devices and huge pages Kubernetes requires both
    to be equal.
    """
    requests = dict(resources.requests)
    for name in {**interface.SMALL_REQUESTS, **resources.limits}:
        if name in requests or "/" in name or name.startswith("hugepages-"):
            continue
        small, limit = interface.SMALL_REQUESTS.get(name, "0"), resources.limits.get(name)
        with contextlib.suppress(ValueError):  # the API server rejects an invalid quantity
            is_above = limit is not None and meta.quantity(small) > meta.quantity(limit)
            requests[name] = limit if limit is not None and is_above else small
    return requests


def _metadata(workload: interface.Workload, name: str) -> Object:
    return {
        "name": name,
        "namespace": workload.pod.namespace,
        "labels": labels_of(workload),
        "annotations": dict(workload.pod.annotations),
    }


def _label_name(claim: str) -> str:
    """Return the claim's name for use in a label. Names of claims have up to 253 characters, those of labels
    63.
    """
    return claim if len(claim) <= 63 else f"{claim[:52]}-{hashlib.sha256(claim.encode()).hexdigest()[:10]}"


def _all_mounts(workload: interface.Workload) -> tuple[interface.Mount, ...]:
    prepared = () if workload.pod.preparation is None else workload.pod.preparation.mounts
    return (*workload.pod.mounts, *prepared)


def _claims_for_one_node(workload: interface.Workload) -> list[str]:
    mounts = (mount for mount in _all_mounts(workload) if mount.one_node)
    return list(dict.fromkeys(mount.source["persistentVolumeClaim"]["claimName"] for mount in mounts))


def _pod_labels(workload: interface.Workload) -> dict[str, str]:
    return {**NOT_INJECTED, **labels_of(workload), **claim_labels(_claims_for_one_node(workload))}


def _pod_annotations(workload: interface.Workload) -> dict[str, str]:
    annotations = {**NOT_INJECTED_ANNOTATIONS, **workload.pod.annotations}
    if workload.pod.restarts_in_place:
        annotations[pod_states.RESTARTS_ANNOTATION] = str(workload.pod.restarts_in_place)
    return annotations


def _secret(workload: interface.Workload, name: str, files: Mapping[str, bytes]) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": _metadata(workload, name),
        "type": "Opaque",
        "data": secret_data(files),
    }


def blob_name(workload: str, directory: pathlib.PurePath, part: int) -> str:
    """Return the name of the ConfigMap with one part of a blob. Parts are counted from 0."""
    return f"{secret_name(workload, directory)}-{part:03}"


def blob_key(part: int) -> str:
    return f"part-{part:03}"


def _blob_parts(content: bytes) -> list[bytes]:
    return [content[at : at + BLOB_PART_BYTES] for at in range(0, max(len(content), 1), BLOB_PART_BYTES)]


def _blob(workload: interface.Workload, directory: pathlib.PurePath, content: bytes) -> Iterator[Object]:
    if len(content) > interface.MAXIMUM_BLOB_BYTES:
        size, most = len(content) / 2**20, interface.MAXIMUM_BLOB_BYTES // 2**20
        raise interface.WorkloadImpossible(
            workload.name,
            f"{directory} has {size:.1f} MiB, and at most {most} MiB fit in the cluster's database; put what "
            "is larger into the image",
        )
    for number, part in enumerate(_blob_parts(content)):
        yield {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": _metadata(workload, blob_name(workload.name, directory, number)),
            "immutable": True,
            "binaryData": {blob_key(number): base64.b64encode(part).decode()},
        }


def _network_policy(workload: interface.Workload) -> Object:
    pod = workload.pod
    egress = (
        [_anywhere(), _any_name_server()] if pod.egress is None else [_egress_rule(to) for to in pod.egress]
    )
    ingress = [] if pod.ingress_port is None else [{"ports": [_tcp(pod.ingress_port)]}]
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": _metadata(workload, workload.name),
        "spec": {
            "podSelector": {"matchLabels": {WORKLOAD_LABEL: workload.name}},
            "policyTypes": ["Ingress", "Egress"],
            "ingress": ingress,
            "egress": egress,
        },
    }


def _anywhere() -> Object:
    """Return the rule that allows all addresses except those where clouds hand out a node's credentials."""
    closed_6 = [network for network in cloud_metadata.NETWORKS if ":" in network]
    closed_4 = [network for network in cloud_metadata.NETWORKS if ":" not in network]
    return {
        "to": [
            {"ipBlock": {"cidr": "0.0.0.0/0", "except": closed_4}},
            {"ipBlock": {"cidr": "::/0", "except": closed_6}},
            {"namespaceSelector": {}},  # some network plugins do not match pods by address
        ]
    }


def name_server_rules() -> list[Object]:
    """Return the egress rules with which a pod can resolve names on any cluster."""
    # On OpenShift, policies apply to the port of the pods behind the Service.
    openshift = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "openshift-dns"}}}
    return [_any_name_server(), {"to": [openshift], "ports": _udp_and_tcp(5353)}]


def _any_name_server() -> Object:
    # GKE's Cloud DNS, NodeLocal DNSCache and Azure DNS have addresses in `cloud_metadata.NETWORKS`.
    return {"ports": _udp_and_tcp(53)}


def _udp_and_tcp(number: int) -> list[Object]:
    return [{"protocol": "UDP", "port": number}, _tcp(number)]


def _egress_rule(to: interface.Destination | interface.PodDestination) -> Object:
    if isinstance(to, interface.PodDestination):
        peer: Object = {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": to.namespace}},
            "podSelector": {"matchLabels": dict(to.labels)},
        }
    else:
        address = ipaddress.ip_address(to.ip)
        peer = {"ipBlock": {"cidr": f"{address}/{address.max_prefixlen}"}}
    return {"to": [peer], "ports": [_tcp(to.port)]}


def _tcp(number: int) -> Object:
    return {"protocol": "TCP", "port": number}


def security_context(platform: Platform) -> Object:
    """Return a pod's security context that satisfies Pod Security `restricted`."""
    fixed_user = {"runAsUser": USER, "runAsGroup": USER, "fsGroup": USER}
    return {
        "runAsNonRoot": True,
        **({} if platform.assigns_users else fixed_user),
        "fsGroupChangePolicy": "OnRootMismatch",
        "seccompProfile": {"type": "RuntimeDefault"},
    }


def _pod_spec(workload: interface.Workload, platform: Platform) -> Object:
    volumes, mounts = _volumes(workload)
    spec: Object = {
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "terminationGracePeriodSeconds": GRACE_SECONDS,
        "securityContext": security_context(platform),
        "containers": [
            {
                "name": pod_states.CONTAINER,
                "image": workload.image,
                "imagePullPolicy": "IfNotPresent",
                "command": list(workload.argv),
                "workingDir": str(workload.directory),
                "env": _environment(workload),
                "resources": {
                    "requests": requests_of(workload.resources),
                    "limits": dict(workload.resources.limits),
                },
                "securityContext": {
                    "allowPrivilegeEscalation": False,
                    "readOnlyRootFilesystem": True,
                    "capabilities": {"drop": ["ALL"]},
                },
                "terminationMessagePath": str(interface.TERMINATION_LOG),
                "terminationMessagePolicy": "File",
                "volumeMounts": mounts,
            }
        ],
        "volumes": volumes,
    }
    if groups := {group for mount in _all_mounts(workload) for group in mount.groups}:
        spec["securityContext"]["supplementalGroups"] = sorted(groups)
    if workload.pod.check is not None:
        _add_preparation(spec, workload.name, workload.pod.check)
        host_ip = {"name": "HOST_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}}
        variables = [host_ip, *_granted_gpus(workload)]
        if _granted_gpus(workload):  # the check runs in the agent's image, which does not set this path
            variables.append({"name": "LD_LIBRARY_PATH", "value": GKE_DRIVER_DIRECTORY})
        spec["initContainers"][0] |= {"name": pod_states.CHECK, "env": variables}
    if workload.pod.preparation is not None:
        _add_preparation(spec, workload.name, workload.pod.preparation)
    if workload.pod.environment_from:
        spec["containers"][0]["envFrom"] = [dict(source) for source in workload.pod.environment_from]
    if workload.pod.restarts_in_place:
        # This feature is beta and on by default from Kubernetes 1.35. kubelet does not limit the restarts;
        # pod_states does.
        codes = {"operator": "In", "values": [pod_states.KILLED_EXIT_CODE]}
        spec["containers"][0]["restartPolicy"] = "Never"
        spec["containers"][0]["restartPolicyRules"] = [{"action": "Restart", "exitCodes": codes}]
    if workload.pod.egress is not None:
        spec |= NO_NAME_SERVER
    if workload.pod.service_account:
        spec["serviceAccountName"] = workload.pod.service_account
    if workload.pod.node_selector:
        spec["nodeSelector"] = dict(workload.pod.node_selector)
    if runtime_class := workload.pod.runtime_class or platform.runtime_class:
        spec["runtimeClassName"] = runtime_class
    if platform.priority_class:
        spec["priorityClassName"] = platform.priority_class
    if platform.image_pull_secrets:
        spec["imagePullSecrets"] = [{"name": name} for name in platform.image_pull_secrets]
    if workload.pod.tolerations:
        spec["tolerations"] = [dict(toleration) for toleration in workload.pod.tolerations]
    # The scheduler considers each volume of a pod, and kubelet mounts only those that a container names.
    for number, claim in enumerate(workload.pod.near_claims):
        source = {"persistentVolumeClaim": {"claimName": claim, "readOnly": True}}
        spec["volumes"].append({"name": f"near-{number}", **source})
    if claims := _claims_for_one_node(workload):
        spec["affinity"] = claim_affinity(claims)
    if workload.pod.host_names:
        spec["hostAliases"] = _host_aliases(workload.pod.host_names)
    return spec


def _add_preparation(spec: Object, workload: str, preparation: interface.Preparation) -> None:
    (main,) = spec["containers"]
    mounts = [
        {**mount, "readOnly": mount["mountPath"] != str(preparation.fills)}
        for mount in main["volumeMounts"]
        if mount["mountPath"] in map(str, (preparation.fills, *preparation.reads))
    ]
    files = interface.Mount(
        interface.PREPARATION_FILES, _secret_source(secret_name(workload, interface.PREPARATION_FILES))
    )
    for number, mount in enumerate((*preparation.mounts, *([files] if preparation.files else []))):
        mounts.append(_attach(spec["volumes"], mount, f"preparation-{number}"))
    resources = preparation.resources
    spec["initContainers"] = [
        *spec.get("initContainers", ()),
        {
            "name": pod_states.PREPARATION,
            "image": preparation.image,
            "imagePullPolicy": main["imagePullPolicy"],
            "command": list(preparation.argv),
            "resources": {"requests": requests_of(resources), "limits": dict(resources.limits)},
            "securityContext": main["securityContext"],
            "volumeMounts": mounts,
        },
    ]


def _environment(workload: interface.Workload) -> list[Object]:
    """Return the workload's environment variables, after those that only the cluster knows."""
    fields = {
        "POD_IP": "status.podIP",
        "HOST_IP": "status.hostIP",
        "POD_NAME": "metadata.name",
        "POD_NAMESPACE": "metadata.namespace",
    }
    variables: list[Object] = [
        {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}
        for name, path in fields.items()
        if name not in workload.environment
    ]
    if "cpu" in workload.resources.limits:
        # Math libraries start one thread per CPU of the node. With a lower CPU limit, these threads
        # block each other.
        limit = {"resource": "limits.cpu", "divisor": "1"}  # fractions of a CPU are rounded up
        variables += [
            {"name": name, "valueFrom": {"resourceFieldRef": limit}}
            for name in library_settings.THREADS
            if name not in workload.environment
        ]
    offline = {} if workload.pod.egress is None else library_settings.OFFLINE
    # Libraries look up the user's name, which does not exist in the image if the cluster assigns the user.
    values = {"HOME": "/tmp", "USER": "hanse", **offline, **workload.environment}  # noqa: S108  (a volume of this pod)
    # Kubernetes expands $(NAME); $$ is an escaped dollar sign.
    variables += [{"name": name, "value": value.replace("$(", "$$(")} for name, value in values.items()]
    if (devices := gpus.list_devices(workload.resources.limits)) and not _granted_gpus(workload):
        variables.append({"name": interface.DEVICES_VARIABLE, "value": ", ".join(sorted(devices))})
    return variables + _granted_gpus(workload)


def _granted_gpus(workload: interface.Workload) -> list[Object]:
    """Return the variable for `gpu_check`. Several slices of a GPU (MIG, shared) may be one device."""
    devices = gpus.list_devices(workload.resources.limits)
    count = devices.get(interface.GPU, 1) if any(name.startswith("nvidia.com/") for name in devices) else 0
    return [{"name": interface.GPUS_VARIABLE, "value": str(count)}] if count else []


def _host_aliases(names: Mapping[str, str]) -> list[Object]:
    by_address: dict[str, list[str]] = {}
    for name, address in sorted(names.items()):
        by_address.setdefault(address, []).append(name)
    return [{"ip": address, "hostnames": listed} for address, listed in sorted(by_address.items())]


def _volumes(workload: interface.Workload) -> tuple[list[Object], list[Object]]:
    volumes: list[Object] = []
    mounts: list[Object] = []

    def add(name: str, path: pathlib.PurePath, source: Mapping[str, Any], read_only: bool) -> None:
        mounts.append(_attach(volumes, interface.Mount(path, source, read_only), name))

    pod = workload.pod
    paths = {mount.path for mount in pod.mounts} | {*pod.secret_directories, *pod.blobs}
    temporary = pathlib.PurePosixPath("/tmp")  # noqa: S108  (a volume of this pod)
    if temporary not in paths:
        add("tmp", temporary, {"emptyDir": {}}, read_only=False)
    # The default size is 64 MiB, too small for PyTorch's data loaders. Its content counts as the pod's
    # memory.
    add("shared-memory", SHARED_MEMORY, {"emptyDir": {"medium": "Memory"}}, read_only=False)
    if workload.files:
        add("files", workload.directory, _secret_source(files_name(workload.name)), read_only=True)
    elif workload.directory not in {*paths, temporary}:
        add("work", workload.directory, {"emptyDir": {}}, read_only=False)
    for number, directory in enumerate(pod.secret_directories):
        add(
            f"secret-{number}",
            directory,
            _secret_source(secret_name(workload.name, directory)),
            read_only=True,
        )
    for number, (directory, content) in enumerate(pod.blobs.items()):
        parts = range(len(_blob_parts(content)))
        sources = [{"configMap": {"name": blob_name(workload.name, directory, part)}} for part in parts]
        add(f"blob-{number}", directory, {"projected": {"sources": sources}}, read_only=True)
    for number, mount in enumerate(pod.mounts):
        mounts.append(_attach(volumes, mount, f"mount-{number}"))
    return volumes, mounts


def _attach(volumes: list[Object], mount: interface.Mount, default_name: str) -> Object:
    """Add a mount's volume unless it shares one. Return the entry for a container's `volumeMounts`."""
    name = mount.volume or default_name
    shared = next((volume for volume in volumes if volume["name"] == name), None)
    if shared is None:
        volumes.append({"name": name, **_source(mount)})
    elif not mount.read_only:
        shared.update(_source(mount))
    part = {"subPath": mount.sub_path} if mount.sub_path else {}
    return {"name": name, "mountPath": str(mount.path), "readOnly": mount.read_only, **part}


def _secret_source(name: str) -> Object:
    # The group needs access too, because fsGroup makes the files belong to the pod's group.
    return {"secret": {"secretName": name, "defaultMode": 0o440}}


def _source(mount: interface.Mount) -> Object:
    """Return the volume's source. A read-only volume is read-only as a whole, because otherwise kubelet would
    change the group of the owner's files to `fsGroup`.
    """
    source = {name: dict(value) for name, value in mount.source.items()}
    if mount.read_only:
        for name in source.keys() & {"persistentVolumeClaim", "csi", "nfs", "iscsi", "cephfs", "rbd"}:
            source[name]["readOnly"] = True
    return source
