"""An app for a service with several versions, and functions that wait for its answers."""

from __future__ import annotations

from tests.cluster import conftest as cluster
from tests.cluster.federation import probes
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, condition, eventually
from tests.process import federations

NAME = "risk"
AT_EDGE = f"model-{NAMESPACE}-{NAME}"

PYPROJECT = federations.PYPROJECT + 'scale = 1.0\n\n[tool.hanse]\npredictor = "tiny.client_app:load"\n'
SERVER_APP = federations.SERVER_APP.replace("(4, 3)", "1_000_000")

ASK = """
import json, sys, time, urllib.request
body = json.dumps({"inputs": [{"name": "x", "shape": [1], "datatype": "FP64", "data": [1]}]}).encode()
while True:
    try:
        answer = json.load(urllib.request.urlopen(sys.argv[1], body, timeout=30))
        print(answer["model_version"], answer["outputs"][0]["data"][0], flush=True)
    except Exception as error:
        print("failed", repr(error), flush=True)
    time.sleep(0.2)
"""
INSTALL = """
import asyncio, sys
from hanse.simulation.clusters.engine import choose, images  # their own paths differ between releases
from hanse.simulation.clusters import engine, federation
lab, edges = choose.lab(sys.argv[1]), sys.argv[2:]
lab.load([images.together(images.build(engine.TARGETS, print))], ["hub", *edges])
asyncio.run(federation.Federation(lab, print).install_hub())
asyncio.run(federation.Federation(lab, print).join_all(edges))
"""


def read_service(clusters: Clusters) -> dict:
    return clusters.get(HUB, "modelservices", NAMESPACE)[0].get("status") or {}


def await_status(clusters: Clusters, reason: str, version: str, edges: tuple[str, ...]) -> None:
    def is_reached() -> bool:
        status = read_service(clusters)
        serving = tuple(entry["name"] for entry in status.get("clusters", ()) if entry["state"] == "Serving")
        shown = condition(status, "Ready").get("reason"), status.get("versions"), serving
        return shown == (reason, version, edges)

    eventually(is_reached, lambda: str(read_service(clusters)))
    cluster.print_step(NAME, f"{reason}, version {version} at {edges}")


def start_requests(clusters: Clusters, place: str) -> None:
    namespace, name = (NAMESPACE, NAME) if place == HUB else ("hanse", AT_EDGE)
    address = clusters.kubectl(
        place, "get", "service", name, "-n", namespace, "-o=jsonpath={.spec.clusterIP}"
    )
    command = ["python3", "-c", ASK, f"http://{address}/v2/models/{NAME}/infer"]
    container = {"name": "ask", "image": probes.image_on(clusters, place), "command": command}
    ward = {"name": "ward", "labels": {"hanse.dev/asks-models": "true"}}
    clusters.apply(place, {"apiVersion": "v1", "kind": "Namespace", "metadata": ward})
    eventually(lambda: clusters.get(place, "serviceaccounts", "ward"), "the namespace's account")
    metadata = {"name": "ask", "namespace": "ward"}
    clusters.apply(
        place, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}
    )


def read_answers(clusters: Clusters, place: str) -> list[str]:
    return clusters.kubectl(place, "logs", "ask", "-n", "ward", check=False).splitlines()


def await_answer(clusters: Clusters, answer: str, *places: str) -> None:
    def have_it() -> bool:
        return all(read_answers(clusters, place)[-3:] == [answer] * 3 for place in places)

    eventually(have_it, lambda: str({place: read_answers(clusters, place)[-3:] for place in places}))
    cluster.print_step(NAME, f"{places} answer {answer}")


def check_no_failure(clusters: Clusters, *places: str) -> None:
    for place in places:
        answers = read_answers(clusters, place)
        while answers[0].startswith("failed"):  # a new pod has no network in its first second
            del answers[0]
        failures = [answer for answer in answers if answer.startswith("failed")]
        cluster.print_step(place, f"{len(failures)} of {len(answers)} requests failed")
        assert not failures, place
