"""What `hanse join` checks before it changes a cluster, with a real hub and a real API server."""

from __future__ import annotations

import base64
import dataclasses
import os
import pathlib
import socket
import subprocess
import sys

import grpc.aio
import pytest

from federation.kube import client
from federation.trust import bundle
from federation.trust import identity as identities
from hanse.common.api_server import kube_api, lab_addresses
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.edge.membership import installed, joining, leaving, name_check
from hanse.installation import edge_manifests
from tests.fakes import certificates, enrollment_server, running_hub, terminal
from tests.loopback.agent import join_steps
from tests.loopback.agent.member_edges import ALSO_FOR_ZURICH, FOR_ZURICH, Edge

hub, cluster = running_hub.hub, terminal.cluster


def request_for(hub: running_hub.LocalHub, token: int, name: str, namespace: str) -> joining.Request:
    at = hub.endpoints
    return joining.Request(
        at.enrollment_address, hub.tokens[token].text, at.ca_pin, name, namespace=namespace, may_rename=True
    )


async def use_token(hub: running_hub.LocalHub, directory: pathlib.Path) -> None:
    edge = Edge(hub, directory)
    async with edge.running():
        await edge.until_sessions(1)


async def join(api: client.Client, request: joining.Request, **options: bool) -> None:
    """No agent starts here, so a join that passes its checks fails after it has applied everything."""
    await joining.join(Session().with_api(api), request, timeout=0.01, **options)


@pytest.mark.controlplane
async def test_a_rejected_token_installs_nothing_and_renames_no_member(api, hub, tmp_path) -> None:
    await use_token(hub, tmp_path / "zurich")
    used = request_for(hub, FOR_ZURICH, "zurich", "checked")
    for request, cause in (
        (used, "was used already"),
        (request_for(hub, ALSO_FOR_ZURICH, "geneva", "checked"), "is for another cluster"),
        (dataclasses.replace(used, token="hanse_abcdefgh." + "x" * 43), "no such join token"),
    ):
        with pytest.raises(Failed, match=f"^nothing was installed: .*{cause}"):
            await join(api, request)
    assert await kube_api.absent_is_none(api.get("Namespace", "checked")) is None

    with pytest.raises(Failed, match="To remove what was installed, run `hanse leave -n checked`"):
        await join(api, request_for(hub, 0, "basel", "checked"), skip_checks=True)
    issued = certificates.Authority().client(identities.ClusterIdentity(certificates.TRUST_DOMAIN, "basel"))
    metadata = {"name": edge_manifests.IDENTITY_SECRET, "namespace": "checked"}
    data = {"tls.crt": base64.b64encode(issued.chain_pem).decode()}
    await api.apply({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data})
    unconfirmed = dataclasses.replace(used, may_rename=False)  # nobody is asked about a refused rename
    for request in (used, unconfirmed, dataclasses.replace(used, only_invitation=True)):
        with pytest.raises(Failed, match="was used already"):
            await join(api, request)
    with pytest.raises(joining.OtherName):
        await join(api, unconfirmed, skip_checks=True)
    assert (await installed.find(api, "checked")).cluster == "basel"

    await api.delete("ConfigMap", edge_manifests.CONFIGURATION, "checked")
    assert await installed.find(api, "checked") == installed.Installed(certified_name="basel")

    session = Session().with_api(api)
    await leaving.leave(session, "checked", await leaving.plan(session, "checked"), timeout=600)
    assert await kube_api.absent_is_none(api.get("Deployment", edge_manifests.AGENT, "checked")) is None


async def test_a_site_can_repeat_its_own_command(hub, tmp_path) -> None:
    await use_token(hub, tmp_path / "zurich")
    for installation in (
        installed.Installed({"cluster": "zurich"}),  # its agent has not stored the certificate yet
        installed.Installed(certified_name="zurich"),  # its manifests were deleted
        installed.Installed(
            {"cluster": "basel"}, has_joined=True, certified_name="zurich"
        ),  # a rename failed
    ):
        invitation = joining.invitation(request_for(hub, FOR_ZURICH, "zurich", "hanse"), installation)
        assert await name_check.check(invitation, installation) == ""
        assert joining.describe_rename(invitation, installation) == ""


async def test_a_hub_that_does_not_answer_refuses_nothing() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{closed.getsockname()[1]}"
        invitation = edge_manifests.Invitation(
            address, "hanse_abcdefgh." + "x" * 43, "sha256:" + "a" * 64, "basel"
        )
        assert (await name_check.check(invitation)).startswith(f"no hub answers at {address}")


@pytest.mark.controlplane
def test_a_terminal_asks_before_a_rename_and_a_script_is_told(cluster: terminal.Terminal) -> None:
    address = "127.0.0.1:1"
    join_steps.join(cluster, address, "a", "renamed")
    join_steps.become_member(cluster, "renamed")
    command = ["join", address, "--token", "hanse_abcdefgh." + "y" * 43, "--name", "basel", "-n", "renamed"]
    command += ["--apply", "--skip-checks", "--timeout", "1"]

    keyboard, device = os.openpty()
    with os.fdopen(keyboard, "wb", buffering=0) as typing, os.fdopen(device) as stdin:
        typing.write(b"n\n")
        argv = [sys.executable, "-m", "hanse.cli.main", *command, "--kubeconfig", str(cluster.kubeconfig)]
        declined = subprocess.run(argv, stdin=stdin, capture_output=True, text=True, check=False)
    assert declined.returncode == 2 and "Rename this edge?" in declined.stderr
    assert cluster.do(lambda api: installed.find(api, "renamed")).cluster == "zurich"

    assert 'It takes "zurich" offline' in " ".join(cluster.hanse(*command).stderr.split())
    assert cluster.do(lambda api: installed.find(api, "renamed")).cluster == "basel"
    assert cluster.hanse("leave", "-n", "renamed").exit_code == 0


async def test_a_key_from_another_federation_does_not_skip_the_check(hub, tmp_path) -> None:
    await use_token(hub, tmp_path / "zurich")
    leftover = installed.Installed(certified_name="zurich", certified_pins=("sha256:" + "b" * 64,))
    invitation = joining.invitation(request_for(hub, FOR_ZURICH, "zurich", "hanse"), leftover)
    with pytest.raises(Failed, match="was used already"):
        await name_check.check(invitation, leftover)
    of_this_hub = dataclasses.replace(leftover, certified_pins=(hub.endpoints.ca_pin,))
    assert await name_check.check(invitation, of_this_hub) == ""


async def test_a_token_fails_and_a_taken_name_is_refused_as_scripts_expect(hub, tmp_path) -> None:
    async def check(token: int, name: str, installed_name: str = "") -> str:
        installation = installed.Installed({"cluster": installed_name} if installed_name else {})
        invitation = joining.invitation(request_for(hub, token, name, "hanse"), installation)
        return await name_check.check(invitation, installation if installed_name else None)

    assert await check(FOR_ZURICH, "zurich") == ""
    await use_token(hub, tmp_path / "zurich")  # the check has left it valid
    for installed_name in ("", "basel"):
        with pytest.raises(Failed, match=r"^nothing was installed: .*was used already"):
            await check(FOR_ZURICH, "zurich", installed_name)
    with pytest.raises(Failed, match="is for another cluster"):
        await check(ALSO_FOR_ZURICH, "geneva", "geneva")
    with pytest.raises(Refused, match=r"^nothing was installed: .*zurich"):
        await check(0, "zurich")


async def test_a_member_and_an_edge_behind_a_proxy_leave_the_token_to_the_agent(hub, tmp_path) -> None:
    await use_token(hub, tmp_path / "zurich")
    used = joining.invitation(request_for(hub, FOR_ZURICH, "zurich", "hanse"), installed.Installed())
    assert await name_check.check(dataclasses.replace(used, is_member=True)) == ""
    assert await name_check.check(dataclasses.replace(used, proxy="http://127.0.0.1:1")) == ""


@pytest.mark.parametrize(
    ("name", "has_joined", "other_hub", "is_rename"),
    [
        ("basel", True, False, True),
        ("zurich", True, False, False),
        ("bern", True, False, False),
        ("basel", False, False, False),
        ("basel", True, True, False),
    ],
)
def test_only_a_new_name_for_a_member_needs_consent(name, has_joined, other_hub, is_rename) -> None:
    settings = {"cluster": "bern", "enrollment_address": "first.example:443", "ca_pin": "sha256:" + "a" * 64}
    installation = installed.Installed(settings, has_joined=has_joined, certified_name="zurich")
    address, pin = ("second.example:443", "sha256:" + "b" * 64) if other_hub else ("", "")
    request = joining.Request(address, "hanse_abcdefgh." + "x" * 43, pin, name)
    invitation = joining.invitation(request, installation)
    consequence = joining.check_rename(
        dataclasses.replace(request, may_rename=True), invitation, installation
    )
    assert consequence.startswith('This edge is the member "zurich"') == is_rename == bool(consequence)
    if is_rename:
        with pytest.raises(joining.OtherName, match='offers its datasets as "basel"'):
            joining.check_rename(request, invitation, installation)
    else:
        assert joining.check_rename(request, invitation, installation) == ""


async def test_a_hub_that_only_pods_can_resolve_is_not_asked() -> None:
    token, pin = "hanse_abcdefgh." + "x" * 43, "sha256:" + "a" * 64
    invitation = edge_manifests.Invitation("hanse-door.hanse-system.svc:443", token, pin, "basel")
    assert await name_check.check(invitation) == ""


def test_a_member_without_a_readable_certificate_has_the_name_of_its_settings() -> None:
    invitation = edge_manifests.Invitation(
        "first.example:443", "hanse_abcdefgh." + "x" * 43, "sha256:" + "a" * 64, "basel"
    )
    same_hub = installed.Installed({"cluster": "bern", "ca_pin": invitation.ca_hash}, has_joined=True)
    assert 'the member "bern"' in joining.describe_rename(invitation, same_hub)


async def test_a_call_that_fails_without_a_denial_refuses_nothing(tmp_path: pathlib.Path) -> None:
    authority = certificates.Authority()
    stored = authority.server(enrollment_server.HUB).directory(tmp_path)
    server = grpc.aio.server()  # it has the hub's certificate, but no services
    port = server.add_secure_port("127.0.0.1:0", stored.server_credentials(require_clients=False))
    await server.start()
    try:
        (pin,) = bundle.pins(stored.read().bundle_pem)
        invitation = edge_manifests.Invitation(
            f"127.0.0.1:{port}", "hanse_abcdefgh." + "x" * 43, pin, "basel"
        )
        assert (await name_check.check(invitation)).startswith(
            f"no hub answers at 127.0.0.1:{port}: UNIMPLEMENTED"
        )
    finally:
        await server.stop(None)


async def test_the_hub_of_a_lab_is_left_to_the_agent(hub, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lab_addresses, "_OF_KIND", "127.0.0.1")
    request = request_for(hub, FOR_ZURICH, "geneva", "hanse")
    assert await name_check.check(joining.invitation(request, installed.Installed())) == ""
