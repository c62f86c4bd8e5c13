"""The address and the registry in the command that `hanse token create` prints."""

from __future__ import annotations

import socket
from typing import Any

import pytest

from coordinator.operator.kube import memory
from hanse.common.session.errors import Refused
from hanse.hub.administration import invitations

CONTROL_PLANE = {"node-role.kubernetes.io/control-plane": ""}


@pytest.mark.parametrize(
    "spec, status, want",
    [
        ({"type": "LoadBalancer"}, {"loadBalancer": {"ingress": [{"ip": "203.0.113.7"}]}}, "203.0.113.7:443"),
        ({"type": "LoadBalancer"}, {"loadBalancer": {"ingress": [{"hostname": "a.test"}]}}, "a.test:443"),
        ({"type": "LoadBalancer"}, {"loadBalancer": {}}, None),
        ({"type": "NodePort"}, {}, "198.51.100.1:30443"),
        ({"type": "ClusterIP"}, {}, None),
    ],
)  # fmt: skip
def test_where_the_door_is(spec: dict[str, Any], status: dict[str, Any], want: str | None) -> None:
    """A balancer's address, or a node's, the outer one first; a Service inside does not say."""
    service = {"spec": {**spec, "ports": [{"port": 443, "nodePort": 30443}]}, "status": status}
    addresses = [
        {"type": "InternalIP", "address": "10.0.0.1"}, {"type": "ExternalIP", "address": "198.51.100.1"},
    ]  # fmt: skip
    assert invitations.door_address(service, ({"status": {"addresses": addresses}},)) == want


def test_a_node_behind_a_nat_names_its_address_in_an_annotation() -> None:
    service = {"spec": {"type": "NodePort", "ports": [{"port": 443, "nodePort": 30443}]}}
    node = {"status": {"addresses": [{"type": "InternalIP", "address": "172.18.0.2"}]}}
    annotated = node | {"metadata": {"annotations": {"hanse.dev/external-address": "172.18.0.1"}}}
    assert invitations.door_address(service, (annotated,)) == "172.18.0.1:30443"
    leading = annotated | {"metadata": annotated["metadata"] | {"labels": CONTROL_PLANE}}
    assert invitations.door_address(service, (node, leading)) == "172.18.0.1:30443"


def test_a_worker_node_does_not_choose_the_hubs_address() -> None:
    service = {"spec": {"type": "NodePort", "ports": [{"port": 443, "nodePort": 30443}]}}
    node = {"status": {"addresses": [{"type": "InternalIP", "address": "172.18.0.2"}]}}
    worker = {
        "metadata": {"annotations": {"hanse.dev/external-address": "198.51.100.6"}},
        "status": {"addresses": [{"type": "ExternalIP", "address": "198.51.100.6"}]},
    }
    leading = node | {"metadata": {"labels": CONTROL_PLANE}}
    assert invitations.door_address(service, ({"status": worker["status"]}, leading)) == "172.18.0.2:30443"
    for other in (node, leading):
        with pytest.raises(Refused, match="put the annotation on Service"):
            invitations.door_address(service, (worker, other))
    service["metadata"] = {"annotations": {"hanse.dev/external-address": "hub.example"}}
    assert invitations.door_address(service, (worker, node)) == "hub.example:30443"


def test_a_note_names_the_worker_whose_address_is_taken() -> None:
    service = {"spec": {"type": "NodePort", "ports": [{"port": 443, "nodePort": 30443}]}}
    first, second = (
        {"metadata": {"name": name}, "status": {"addresses": [{"type": kind, "address": host}]}}
        for name, kind, host in (("a", "InternalIP", "192.0.2.1"), ("b", "ExternalIP", "198.51.100.6"))
    )
    notes = []
    assert invitations.door_address(service, (first,), notes.append) == "192.0.2.1:30443"
    assert notes == []
    assert invitations.door_address(service, (first, second), notes.append) == "198.51.100.6:30443"
    (note,) = notes
    assert "node b states" in note


@pytest.mark.parametrize(
    "image, want",
    [
        ("localhost/hanse/coordinator:0.1.0", "localhost/hanse"),
        ("registry.test:5000/hanse/coordinator@sha256:00", "registry.test:5000/hanse"),
        ("registry.example/hanse/coordinator:0.1.0", ""),
        ("registry.test/our-own-hub:7", ""),
    ],
)
def test_a_join_names_the_registry_of_the_hub(image: str, want: str) -> None:
    """If a hub's images are not in the release's registry, its edges get the registry's name."""
    containers = [{"name": "door", "image": "envoy"}, {"name": "coordinator", "image": image}]
    deployment = {"spec": {"template": {"spec": {"containers": containers}}}}
    assert invitations.registry_of(deployment) == want
    line = invitations.command_line("hub:443", "t", "h", "zurich", want)
    assert line == "hanse join hub:443 --token t --ca-hash h --name zurich" + (
        f" --registry {want} --apply" if want else " --apply"
    )


def test_a_door_at_an_ipv6_address() -> None:
    """The address is in brackets, as `hanse join` expects it."""
    ingress = [{"ip": "2001:db8::1"}]
    service = {
        "spec": {"type": "LoadBalancer", "ports": [{"port": 443}]},
        "status": {"loadBalancer": {"ingress": ingress}},
    }
    assert invitations.door_address(service, ()) == "[2001:db8::1]:443"


BALANCER = "k8s-hansesys-hansedoo-0123.elb.eu-central-1.amazonaws.com"


@pytest.mark.parametrize(
    ("host", "ips", "words"),
    [
        (BALANCER, ["10.0.1.7", "10.0.2.7"], "aws-load-balancer-scheme=internet-facing"),
        (BALANCER, ["203.0.113.7"], ""),
        (BALANCER, [], "may need some minutes"),
        ("192.168.1.4", ["192.168.1.4"], "192.168.1.4 is a private address"),
        ("hub.test", ["100.64.0.9"], "hub.test leads to 100.64.0.9, which is a private address"),
        ("hub.test", ["10.0.1.7", "203.0.113.7"], ""),
    ],
)
async def test_a_private_address_of_a_load_balancer_is_noticed(
    host: str, ips: list[str], words: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def look_up(_: str, port: int, *__: object) -> list[tuple[object, ...]]:
        if not ips:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (ip, port)) for ip in ips]

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "hanse-door", "namespace": "hanse-system"},
        "spec": {"type": "LoadBalancer", "ports": [{"port": 443}]},
    }
    notes = []
    store = memory.MemoryStore([service])
    status = {"loadBalancer": {"ingress": [{"hostname": host}]}}
    await store.replace_status("Service", "hanse-door", "hanse-system", status)
    assert await invitations.external_address(store, "hanse-system", notes.append) == f"{host}:443"
    assert [words in note for note in notes] == ([True] if words else [])


def test_an_invitation_with_an_ip_address_names_no_server_name() -> None:
    assert "to [2001:db8::1]:443" in invitations.firewall_rule("[2001:db8::1]:443")
    assert "the hub needs a host name" in invitations.firewall_rule("[2001:db8::1]:443")
