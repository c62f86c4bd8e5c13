"""The example repository for GitOps tools, and the Jobs that wait for a training, on a real API server."""

from __future__ import annotations

import asyncio
import http.server
import json
import os
import pathlib
import shutil
import subprocess
import sys
import threading
from typing import Any

import pytest

from coordinator.operator.aggregators import aggregator_workloads
from coordinator.operator.planning import run_identity, runs, snapshot
from federation.api import training as training_api
from federation.kube import client, errors
from federation.runtime import pods
from federation.wire import hanse_pb2 as pb
from tests.fakes import controlplane, fast_yaml, kubectl, kubelet, kubernetes_hub, resources, waiting
from tests.loopback.installation.gitops_steps import EXAMPLES, change, complete

pytestmark = [pytest.mark.controlplane, pytest.mark.asyncio]
scene = kubernetes_hub.scene


async def applied(directory: pathlib.Path, plane: controlplane.ControlPlane) -> None:
    """Apply a directory as GitOps tools do."""
    arguments = ("apply", "--server-side", "-k", str(directory))
    done = await asyncio.to_thread(kubectl.run, *arguments, kubeconfig=plane.kubeconfig)
    assert done.returncode == 0, done.stderr


@pytest.mark.promise("A change of a file in Git trains again, and the object of a finished training stays")
async def test_a_changed_file_trains_again(scene: kubernetes_hub.Scene, tmp_path: pathlib.Path) -> None:
    """As another version of the model. Applying the same files again trains nothing, and a change of a
    running training is rejected.
    """
    repository = tmp_path / "repository"
    shutil.copytree(EXAMPLES / "hub", repository)
    training = repository / "training.yaml"
    for file in (training, repository / "app.yaml", repository / "service.yaml"):
        change(file, "namespace: cardiology", f"namespace: {scene.namespace}")
    change(training, "dataset: heart-disease", "dataset: heart")
    change(training, "minimum: 3", "minimum: 1")
    change(training, "ttlSecondsAfterFinished: 86400", "ttlSecondsAfterFinished: 0")
    await scene.member()
    scene.start("a")
    leader = await scene.leader("a")
    async with scene.agent(leader) as agent, kubelet.Kubelet(scene.api, scene.namespace) as node:
        await applied(repository, scene.plane)
        first = await agent.assignment()
        await agent.report(first.uid, pb.ASSIGNMENT_STATE_RUNNING)
        change(training, "num-server-rounds: 20", "num-server-rounds: 30")
        with pytest.raises(AssertionError, match="app cannot change after the training has started"):
            await applied(repository, scene.plane)
        await complete(scene, node, first.uid, 20)
        before = await scene.stored()

        await applied(repository, scene.plane)
        while (second := await agent.assignment()).uid == first.uid:
            pass
        assert json.loads(second.run_config_json)["num-server-rounds"] == 30
        stored = await scene.stored()
        assert stored["metadata"]["uid"] == before["metadata"]["uid"]
        assert stored["status"]["run"]["number"] == 2
        assert stored["status"]["model"]["round"] == 20  # until there is another one
        await agent.report(second.uid, pb.ASSIGNMENT_STATE_RUNNING)
        await complete(scene, node, second.uid, 30)
        assert (await scene.stored())["status"]["model"]["round"] == 30

        await applied(repository, scene.plane)

        async def is_cleared() -> bool:
            logs = {pods.log_name(aggregator_workloads.workload_name(run.uid)) for run in (first, second)}
            config_maps = (await scene.api.list("ConfigMap", scene.namespace)).items
            return not await scene.jobs() and not logs & {
                config_map["metadata"]["name"] for config_map in config_maps
            }

        await waiting.until_answer(is_cleared)
        assert (await scene.stored())["status"]["run"]["number"] == 2


class Store(http.server.BaseHTTPRequestHandler):
    """Takes files by PUT."""

    received: dict[str, bytes]

    def do_PUT(self) -> None:
        self.received[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(201)
        self.end_headers()

    def log_message(self, format: str, *args: Any) -> None:
        pass


async def test_the_cron_job_starts_a_run_after_rejected_and_failed_nights(
    scene: kubernetes_hub.Scene, tmp_path: pathlib.Path
) -> None:
    """Run its container's command with its account, while a GitOps tool keeps applying the training."""
    file = tmp_path / "job.yaml"
    shutil.copy(EXAMPLES / "jobs" / "retrain-weekly.yaml", file)
    change(file, "namespace: cardiology", f"namespace: {scene.namespace}")
    done = kubectl.run("apply", "--server-side", "-f", str(file), kubeconfig=scene.plane.kubeconfig)
    assert done.returncode == 0, done.stderr
    *_, cron_job = fast_yaml.load_all(file.read_text())
    (container,) = cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"]
    token = kubectl.run(
        "create", "token", "retrainer", "-n", scene.namespace, kubeconfig=scene.plane.kubeconfig
    )
    (access,) = fast_yaml.load_all(scene.plane.kubeconfig.read_text())
    access["users"][0]["user"] = {"token": token.stdout.strip()}
    (tmp_path / "kubeconfig").write_text(json.dumps(access))
    key = ("FederatedTraining", "hospitals", scene.namespace)
    (in_git,) = fast_yaml.load_all((EXAMPLES / "hub" / "training.yaml").read_text())
    in_git["metadata"]["namespace"] = scene.namespace

    async def run_job() -> str:
        program, *arguments = (word.replace("$(NAMESPACE)", scene.namespace) for word in container["command"])
        command = [str(pathlib.Path(sys.executable).with_name(program)), *arguments]
        variables = {**os.environ, "KUBECONFIG": str(tmp_path / "kubeconfig")}
        ran = await asyncio.to_thread(subprocess.run, command, env=variables, capture_output=True, text=True)
        assert ran.returncode == 0, ran.stderr
        await scene.api.apply(in_git, field_manager="argocd")
        return ran.stdout

    async def end_run(number: int, phase: str, **fields: Any) -> None:
        training = await scene.api.get(*key)
        moment = "2026-01-01T00:00:00Z"
        condition = {"type": phase, "status": "True", "reason": "Ended", "message": "Ended."}
        status = {
            "phase": phase,
            "completedAt": moment,
            "observedGeneration": training["metadata"]["generation"],
            "specDigest": runs.digest(training_api.read_spec(training["spec"])[0]),
            "conditions": [condition | {"lastTransitionTime": moment}],
            "run": {"number": number, "createdAt": moment},
        }
        await scene.api.replace_status(*key, status | fields)

    async def is_due() -> bool:
        run = run_identity.read_run(await scene.api.get(*key))
        return runs.is_due(snapshot.read_training(run, snapshot.App()))

    uri = f"pvc://hanse-models/{scene.namespace}/hospitals/20"
    await scene.api.apply(in_git, field_manager="argocd")
    spec = {"model": {"training": "hospitals"}}
    await scene.api.create(resources.resource("ModelService", "heart-risk", scene.namespace, spec))
    accepted = {"accepted": {"training": "hospitals", "version": "20", "uri": uri}}
    await scene.api.replace_status("ModelService", "heart-risk", scene.namespace, accepted)
    assert "was skipped because it has not ended yet" in await run_job()

    for number in (2, 3):
        await end_run(number, "Completed", model={"uri": f"{uri}-{number}", "sha256": "5b" * 32, "round": 20})
        assert not await is_due()
        assert f"starts run {number + 1} from version 20," in await run_job()
        assert await is_due()
        assert (await scene.api.get(*key))["spec"]["model"]["from"] == {"url": uri}

    await end_run(4, "Failed", retry=0, round={"current": 8})
    assert "discards rounds 1 to 7 of the failed run 4" in await run_job()
    assert await is_due()
    await scene.api.delete("ModelService", "heart-risk", scene.namespace)


async def test_a_job_waits_for_a_training_and_passes_its_model_on(
    scene: kubernetes_hub.Scene, tmp_path: pathlib.Path
) -> None:
    """Its containers' commands, with the permissions of its account."""
    file = tmp_path / "job.yaml"
    shutil.copy(EXAMPLES / "jobs" / "wait-for-model.yaml", file)
    change(file, "namespace: cardiology", f"namespace: {scene.namespace}")
    done = kubectl.run("apply", "-f", str(file), kubeconfig=scene.plane.kubeconfig)
    assert done.returncode == 0, done.stderr
    for verb in ("list", "watch"):
        account = f"--as=system:serviceaccount:{scene.namespace}:training-watcher"
        allowed = kubectl.run(
            "auth", "can-i", verb, "federatedtrainings.hanse.dev", "-n", scene.namespace, account,
            kubeconfig=scene.plane.kubeconfig,
        )  # fmt: skip
        assert allowed.stdout.strip() == "yes"
    pod = next(manifest for manifest in fast_yaml.load_all(file.read_text()) if manifest["kind"] == "Job")
    (wait,), (pass_on,) = (pod["spec"]["template"]["spec"][name] for name in ("initContainers", "containers"))
    await scene.training(stop=True)
    model = {"uri": "pvc://hanse-models/cardiology/hospitals/20", "sha256": "5b" * 32, "round": 20}
    reason = {"reason": "AllRoundsDone", "message": "Done.", "lastTransitionTime": "2026-01-01T00:00:00Z"}
    ended = {
        "phase": "Completed", "model": model, "completedAt": "2026-01-01T00:00:00Z",
        "conditions": [{"type": "Completed", "status": "True", **reason}],
    }  # fmt: skip
    await scene.api.replace_status("FederatedTraining", "hospitals", scene.namespace, ended)
    stored = tmp_path / "models/cardiology/hospitals/20/model.safetensors"
    stored.parent.mkdir(parents=True)
    stored.write_bytes(b"weights")
    (tmp_path / "result").mkdir()
    Store.received = {}
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Store) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        environment = {
            **os.environ,
            "PATH": f"{pathlib.Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
            "KUBECONFIG": str(scene.plane.kubeconfig),
            "TRAINING": f"{scene.namespace}/hospitals",
            "TARGET": f"http://127.0.0.1:{server.server_port}/hospitals",
        }
        for container in (wait, pass_on):
            command = [
                word.replace("/result", str(tmp_path / "result")).replace("/models", str(tmp_path / "models"))
                for word in container["command"]
            ]
            ran = await asyncio.to_thread(
                subprocess.run, command, env=environment, capture_output=True, text=True
            )
            assert ran.returncode == 0, ran.stderr
        server.shutdown()
    assert Store.received == {"/hospitals": b"weights"}


async def test_the_other_examples_are_valid(
    api: client.Client, control_plane: controlplane.ControlPlane
) -> None:
    """A site's files, and the training that a workflow creates. Its name is generated."""
    for resource in kubectl.rendered(EXAMPLES / "edge"):
        resource["metadata"]["namespace"] = "default"
        await api.apply(resource, dry_run=True)
    workflow = fast_yaml.load((EXAMPLES / "jobs" / "argo-workflows.yaml").read_text())
    (step,) = (template["resource"] for template in workflow["spec"]["templates"] if "resource" in template)
    assert (step["action"], step["successCondition"]) == ("create", "status.phase == Completed")
    training = fast_yaml.load(step["manifest"].replace("{{workflow.parameters.rounds}}", "20"))
    training["metadata"]["namespace"] = "default"
    created = await api.create(training)
    assert created["metadata"]["name"].startswith("hospitals-")
    await api.delete("FederatedTraining", created["metadata"]["name"], "default")
    with pytest.raises(errors.NotFound):
        await api.get("FederatedTraining", created["metadata"]["name"], "default")
