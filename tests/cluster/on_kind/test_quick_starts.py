"""Follows the two tutorials with three clusters, and some commands of other pages.

Where the manual says to wait, or to press Ctrl-C, the test does so.
"""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Iterable
from typing import Any

import pytest
from safetensors.numpy import load_file

from hanse.simulation.clusters import engine as simulation
from tests.cluster import labs, manual
from tests.cluster.manual import ROOT, Shell, blocks
from tests.fakes import tutorials

pytestmark = pytest.mark.full

shell = manual.shell
PAGE = "operate/first-hub.md"
EDGES = ("zurich", "cleveland")


@pytest.fixture(params=["kind", "bare"])
def provider(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def reader(request: pytest.FixtureRequest, provider: str) -> Shell:
    """A shell on a machine with Docker, or without it."""
    return request.getfixturevalue("with_docker" if provider == "kind" else "shell")


@pytest.fixture
def without_hanse(request: pytest.FixtureRequest, provider: str) -> None:
    """Earlier tests have used the clusters on kind."""
    if provider == "kind":
        request.getfixturevalue("empty_clusters")


@pytest.mark.usefixtures("without_hanse")
@pytest.mark.promise("The quick starts of the manual work as written")
def test_the_quick_starts_work_as_written(reader: Shell) -> None:
    """Hub, edges and data scientist: from an empty machine to a model, a suspension, a refusal, a goodbye."""
    _, lab_up = blocks(PAGE, "1. Start the clusters")
    (install,) = blocks(PAGE, "2. Install the hub")
    join, approve = blocks(PAGE, "3. Join the edges")
    apply, approve_training, lower_and_fetch = blocks(PAGE, "4. Train")
    start_longer, approve_again, suspend, resume = blocks(PAGE, "5. Suspend and resume")
    (journal,) = blocks("guide/troubleshooting.md", "What happened in each round")
    change_of_mind, restore, _ = blocks("edge/policies.md", "Stop a training")
    (leave,) = blocks("edge/join.md", "Leave")
    assert "/.cache/hanse/lab/bin:" in lab_up

    shell = hub = reader
    for commands in (lab_up, install, join, approve):
        shell.type(commands)
    owners = {edge: dataclasses.replace(shell) for edge in EDGES}
    for edge, owner in owners.items():
        owner.type(f"export KUBECONFIG=$(hanse lab kubeconfig {edge})")
    for edge in EDGES:
        row = re.compile(rf"^{edge} +Accepted +True +heart-disease ", re.MULTILINE)
        labs.wait_for(lambda row=row: row.search(hub.type("hanse clusters list")), f"cluster {row.pattern}")
    print(hub.type("hanse clusters list"))

    scientist = dataclasses.replace(shell)
    assert re.search(r"^cardiology +hospitals ", scientist.type(apply), re.MULTILINE)
    approve_at_edges(scientist, owners.values(), approve_training)
    waits = re.compile(r"^cardiology +hospitals +Waiting +2/3 ", re.MULTILINE)  # not yet at once
    labs.wait_for(lambda: waits.search(scientist.type("kubectl get ft -A")), f"row {waits.pattern}")
    until(
        scientist,
        lambda status: condition(status, "QuorumReached").startswith(
            ("Only 2 of the 3 required ", "2 of the 3 required ")
        ),
    )
    ended = scientist.type(lower_and_fetch)
    assert "cardiology/hospitals: Completed: All 20 rounds are done." in ended
    assert (shell.directory / "hospitals" / "model.safetensors").is_file()

    assert "entries are as they were written" in scientist.type(
        journal.replace("NAMESPACE/NAME", "cardiology/hospitals")
    )

    delete, start = start_longer.splitlines()
    scientist.type(delete)
    with dataclasses.replace(scientist).typing(start):
        approve_at_edges(scientist, owners.values(), approve_again)
        before = until(scientist, lambda status: rounds(status) > 1)
        assert "aggregator |" in scientist.type(suspend)
        until(scientist, lambda status: status.get("phase") == "Suspended")
        for person, namespace, remaining in (
            (scientist, "cardiology", []),
            *((owner, "hanse", ["hanse-agent"]) for owner in owners.values()),
        ):
            labs.wait_for(
                lambda person=person, namespace=namespace, remaining=remaining: (
                    pods(person, namespace) == remaining
                ),
                f"end of the training's pods in {namespace}",
            )
        assert re.search(r"^cardiology +hospitals ", scientist.type(resume), re.MULTILINE)
        until(scientist, lambda status: status.get("phase") == "Running" and rounds(status) >= rounds(before))

        zurich = owners["zurich"]
        zurich.type(change_of_mind)
        (sentence,) = re.findall(
            r'`(Rule "stopped-by-owner" on zurich [^`]+)`', (ROOT / "docs/edge/policies.md").read_text()
        )
        until(scientist, lambda status: sentence in of_cluster(status, "zurich"))
        labs.wait_for(lambda: pods(zurich, "hanse") == ["hanse-agent"], "end of the client")
        zurich.type(restore)
        (policy,) = json.loads(zurich.type("kubectl -n hanse get edgepolicies -o json"))["items"]
        assert policy["metadata"]["name"] == "cardiology"
    assert "the hub knows that zurich left" in zurich.type(leave)
    left = re.compile(r"^zurich +Accepted +Left ", re.MULTILINE)
    labs.wait_for(lambda: left.search(hub.type("hanse clusters list")), f"cluster {left.pattern}")
    hub.type(*blocks(PAGE, "6. Clean up"))


@pytest.mark.promise("The quick starts of the manual work as written")
def test_the_tutorial_for_kind_works_as_written(reader: Shell, provider: str) -> None:
    page = "guide/three-clusters.md"
    headings = re.findall(r"^## (.*)$", (ROOT / "docs" / page).read_text(), re.MULTILINE)
    _, *steps, clean_up = [block for heading in headings for block in blocks(page, heading)]
    printed = ""
    try:
        for commands in steps:
            printed += reader.type(commands.replace("--on kind", f"--on {provider}"))
    finally:
        print(printed)
        reader.type(f"export HANSE_LAB={simulation.LAB}\n{clean_up}")

    assert "cardiology/hospitals: Completed\nAll 20 rounds are done." in printed
    assert re.search(r"^cardiology +hospitals +Waiting .* 2/3 ", printed, re.MULTILINE)
    assert len(re.findall(r"^\S*(?:aggregator|client)\S* +1/1 +Running ", printed, re.MULTILINE)) == 2
    assert (reader.directory / "hospitals" / "model.safetensors").is_file()


@pytest.mark.promise("The pages for the three roles train an app of the reader's own on a lab")
def test_the_three_start_pages_train_an_app_on_a_lab(shell: Shell) -> None:
    train, hub, edge = (f"start/{role}.md" for role in ("train", "hub", "edge"))
    lab_up, _ = blocks(hub, "1. Install the hub")
    invite, list_edges = blocks(hub, "3. Invite the edges")
    select_edge, documented_join = blocks(edge, "1. Join")
    (offer,) = blocks(edge, "2. Offer your data")
    review, approve = blocks(edge, "3. Approve the training")
    select_hub, apply = blocks(train, "4. Train on the edges")
    fetch, share = blocks(train, "5. Fetch the model")
    audit, receive = blocks(edge, "4. See what has left, and fetch the model")

    shell.type("export PATH=$PWD/.venv/bin:$HOME/.cache/hanse/lab/bin:$PATH")
    shell.type(*blocks(train, "1. Prepare your app"))
    text = (ROOT / "docs" / train).read_text("utf-8")
    for path, content in re.findall(r"`(my-app/\S+)`:\n\n```\w+\n(.*?)```", text, re.DOTALL):
        (shell.directory / path).write_text(content)
    shell.type(*blocks(train, "2. Simulate it"))
    shell.type(*blocks(train, "3. Write a file for each owner"))

    shell.type(lab_up)
    shell.type(*blocks(hub, "2. Create a team"))
    joins = re.findall(r"(?m)^hanse join .*", shell.type(invite))
    assert manual.without_secrets(joins[0]) == manual.without_secrets(documented_join)
    owners = [dataclasses.replace(shell) for _ in EDGES]
    for number, (name, owner, join) in enumerate(zip(EDGES, owners, joins, strict=True), start=1):
        commands = f"{select_edge}\n{offer}".replace("zurich", name).replace("edge-1", f"edge-{number}")
        select, offer_data = commands.splitlines()
        assert f"{name} joined: the hub issued" in owner.type(f"{select}\n{join} 2>&1")
        owner.type(offer_data)
    labs.wait_for(lambda: len(re.findall(r"Accepted +True", shell.type(list_edges))) == 2, "both edges")

    shell.type(select_hub)
    with shell.typing(apply) as applying:
        for owner in owners:
            labs.wait_for(lambda owner=owner: "lab/mine" in owner.type("hanse approve"), "the request")
            owner.type(f"rm -rf review\n{review}\n{approve} --yes")
        assert applying.wait() == 0
    shell.type(fetch)

    model = load_file(shell.directory / "trained/model.safetensors")
    assert model["0"] == pytest.approx([tutorials.SLOPE_OF_START_PAGE])
    assert "lab/mine" in owners[0].type(audit)

    # The page's app has no evaluation.
    approve_sharing, fetch_shared = receive.splitlines()
    with shell.typing(share) as sharing:
        for owner in owners:
            labs.wait_for(lambda owner=owner: "mine-evaluation" in owner.type("hanse approve"), "the request")
            owner.type(f"{approve_sharing} --yes")
        assert sharing.wait() == 0
    for name, owner in zip(EDGES, owners, strict=True):
        owner.type(f"{fetch_shared} --to {name}")
        assert load_file(shell.directory / name / "model.safetensors")["0"] == model["0"]


def approve_at_edges(reader: Shell, owners: Iterable[Shell], commands: str) -> None:
    for owner in owners:
        labs.wait_for(
            lambda owner=owner: "cardiology/hospitals" in owner.type("hanse approve"), "the request"
        )
    assert reader.type(commands).count("cardiology/hospitals is approved") == len(EDGES)


def until(scientist: Shell, predicate: Any) -> dict[str, Any]:
    """The first status of the training for which this is true."""
    last: list[dict[str, Any]] = [{}]

    def reached() -> bool:
        printed = scientist.type("kubectl -n cardiology get ft hospitals -o json --ignore-not-found")
        last[0] = json.loads(printed or "{}").get("status", {})
        return bool(last[0]) and bool(predicate(last[0]))

    labs.wait_for(reached, lambda: f"wanted status: {json.dumps(last[0], indent=1)}")
    return last[0]


def condition(status: dict[str, Any], type_: str) -> str:
    return next((entry["message"] for entry in status.get("conditions", []) if entry["type"] == type_), "")


def rounds(status: dict[str, Any]) -> int:
    return int(status.get("round", {}).get("current", 0))


def of_cluster(status: dict[str, Any], name: str) -> str:
    """What a status says of a cluster; empty if nothing."""
    return next(
        (entry.get("message", "") for entry in status.get("clusters", []) if entry["name"] == name), ""
    )


def pods(person: Shell, namespace: str) -> list[str]:
    """The names of the pods in a namespace of this person's cluster, without their random parts."""
    listed = json.loads(person.type(f"kubectl -n {namespace} get pods -o json"))["items"]
    return ["-".join(pod["metadata"]["name"].split("-")[:2]) for pod in listed]
