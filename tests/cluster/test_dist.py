"""The files of `make dist` train on kind and on a machine. No command of Hanse sees the clone.

`HANSE_TEST_DIST` names the directory with the files. Without it, the test builds them.
"""

from __future__ import annotations

import base64
import hashlib
import json
import os
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from cryptography import x509
from safetensors.numpy import load_file

from federation.system.version import VERSION
from hanse.hub.administration import invitations
from hanse.simulation.lab import interface, programs
from tests.cluster import engine, labs
from tests.cluster.conftest import CHECKOUT
from tests.cluster.manual import ROOT, Shell, blocks
from tests.fakes import guests, release_files
from tests.process.agent import service_guests
from tools import conda

pytestmark = pytest.mark.full

place = service_guests.place

LAB = f"dist-{CHECKOUT}"
BY_MANIFEST, BY_CHART, MACHINE = "budapest", "cleveland", "zurich"
TRUST_DOMAIN = "clinics.example"
TRAINING = "cardiology/hospitals"
AUTOMATIC = json.dumps([{"op": "add", "path": "/spec/rules/0/approval", "value": "Automatic"}])


@pytest.fixture
def operator(dist: release_files.Files, kubectl: Path, tmp_path: Path, tmp_path_factory) -> Iterator[Shell]:
    """A shell with Docker, kind, Helm, the installed wheel, and a copy of the wheel's example."""
    variables = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    Shell(tmp_path, variables).type(f"""
        ln -s {dist.directory} dist
        {sys.executable} -m venv venv
        venv/bin/pip install --quiet dist/hanse-{VERSION}-*.whl
        cp -r "$(find venv/lib -type d -path '*/hanse/*' -name hospitals -prune)" example
    """)
    helm = Path(conda.program("helm", "kubernetes-helm"))
    with engine.running(LAB, tmp_path_factory.mktemp("engine"), print) as docker:
        variables |= docker.environment | {"HANSE_LAB": LAB}
        variables["PATH"] = f"{tmp_path}/venv/bin:{variables['PATH']}:{kubectl.parent}:{helm.parent}"
        shell = Shell(tmp_path, variables, docker.enter)
        try:
            yield shell
        finally:
            shell.type("hanse lab down")


def image(target: str) -> str:
    return f"dist/{target}_{VERSION}_{programs.architecture()}.tar"


def on(cluster: str) -> str:
    return f"export KUBECONFIG=$(hanse lab kubeconfig {cluster})"


def install_hub(operator: Shell) -> None:
    """kind has no load balancer. The node port is the one that the lab publishes."""
    host = json.loads(operator.type("hanse lab status -o json"))["hubAddress"]
    operator.type(f"""
        hanse lab load {image("coordinator")} --cluster hub
        {on("hub")}
        kubectl apply --server-side -f dist/hub-install.yaml
        hanse install --node-port {interface.HUB_NODE_PORT} --address {host}
    """)


def add_registry_password(operator: Shell) -> None:
    """The nodes already have the images, so no registry checks the password."""
    operator.type("echo password | hanse install --registry-user robot")
    settings = json.loads(operator.type("kubectl -n hanse-system get configmap hanse-coordinator -o json"))
    assert json.loads(settings["data"]["config.json"])["kubernetes"] == {"image_pull_secrets": ["registry"]}
    pods = json.loads(operator.type("kubectl -n hanse-system get pods -o json"))["items"]
    assert [{"name": "registry"}] in [pod["spec"].get("imagePullSecrets") for pod in pods]


def change_trust_domain(operator: Shell) -> None:
    (commands,) = blocks("reference/details/installation.md", "Another trust domain")
    operator.type(commands.replace("YOUR.DOMAIN", TRUST_DOMAIN))
    encoded = operator.type("kubectl -n hanse-system get secret hanse-ca -o jsonpath='{.data.tls\\.crt}'")
    authority = x509.load_pem_x509_certificate(base64.b64decode(encoded))
    names = authority.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert names.get_values_for_type(x509.UniformResourceIdentifier) == [f"spiffe://{TRUST_DOMAIN}"]


def join_cluster(operator: Shell, edge: str, install: str) -> None:
    token = json.loads(operator.type(f"hanse token create --cluster {edge} --approve -o json"))
    invitation = f"{token['hub']} --token {token['token']} --ca-hash {token['caHash']} --name {edge}"
    operator.type(f"""
        hanse lab load {image("edge-agent")} {image("client")} --cluster {edge}
        {on(edge)}
        {install}
        hanse join {invitation} --only-invitation | kubectl apply --server-side -f -
        kubectl -n hanse rollout status deployment/hanse-agent
        kubectl apply --server-side -k example/edges/{edge}
        kubectl -n hanse patch edgepolicy cardiology --type json -p '{AUTOMATIC}'
        {on("hub")}
    """)


def copy_model_with_kubectl(operator: Shell) -> bytes:
    *_, commands = blocks("guide/trainings.md", "With kubectl alone")
    (operator.directory / "manifests").symlink_to(ROOT / "manifests")
    deployment = json.loads(operator.type("kubectl -n hanse-system get deployment hanse-coordinator -o json"))
    operator.type(commands.replace("YOUR.REGISTRY/hanse", invitations.registry_of(deployment)))
    return (operator.directory / "model.safetensors").read_bytes()


@pytest.mark.promise("The files of a release train a model")
def test_the_files_train_on_two_clusters_and_a_machine(
    operator: Shell, dist: release_files.Files, place: Path
) -> None:
    operator.type(f"hanse lab up --provider kind --edge {BY_MANIFEST} --edge {BY_CHART}")
    install_hub(operator)
    add_registry_password(operator)
    change_trust_domain(operator)
    join_cluster(operator, BY_MANIFEST, "kubectl apply --server-side -f dist/edge-install.yaml")
    join_cluster(
        operator, BY_CHART, f"helm install hanse dist/hanse-edge-{VERSION}.tgz -n hanse --create-namespace"
    )
    operator.type(f"""
        helm install hanse dist/hanse-hub-{VERSION}.tgz -n hanse-system --take-ownership --force-conflicts \
            --set door.type=NodePort --set door.nodePort={interface.HUB_NODE_PORT} \
            --set config.trust_domain={TRUST_DOMAIN}
        kubectl -n hanse-system rollout status deployment/hanse-coordinator
    """)

    guest = guests.Guest(place, ("bubblewrap",))
    shutil.copy(dist.site_archive, guest.path("/srv/site.run"))
    shutil.copytree(operator.directory / "example" / "edges" / MACHINE / "data", guest.path("/srv/heart"))
    invitation = operator.type(f"hanse token create --machine --cluster {MACHINE} --approve").split()[-1]
    with guest.booted(operator.enter):
        guest.run(f"sudo sh /srv/site.run {invitation}")
        node_config = f"--node-config 'data=$(MOUNT_PATH)/{MACHINE}.csv'"
        guest.run(f"sudo hanse datasets offer heart-disease /srv/heart {node_config}")
        operator.type("kubectl create namespace cardiology")
        operator.type("hanse apply example --set spec.round.deadlineSeconds=900 --no-watch --yes")
        labs.wait_for(lambda: list(guest.path("/var/lib/hanse/reviews").glob("*.fab")), "the review")
        guest.run(f"sudo hanse approve {TRAINING} --yes")
        assert "Completed: All 20 rounds are done." in operator.type(f"hanse watch {TRAINING}")

    status = json.loads(operator.type("kubectl -n cardiology get ft hospitals -o json"))["status"]
    assert {cluster["name"] for cluster in status["clusters"]} == {BY_MANIFEST, BY_CHART, MACHINE}
    operator.type(f"hanse models {TRAINING} --to model")
    assert any(array.any() for array in load_file(operator.directory / "model/model.safetensors").values())
    assert hashlib.sha256(copy_model_with_kubectl(operator)).hexdigest() == status["model"]["sha256"]
