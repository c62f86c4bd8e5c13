"""What `hanse doctor` concludes from a pod that writes to a PVC and one that reads it."""

import pathlib
import re

import pydantic
import pytest
import yaml

from federation.runtime import interface, pod_defaults, pods
from hanse.upkeep.doctor import in_pod, volume_checks

WORKS = {"error": "", "isDenied": False}
DENIED = {"error": "Permission denied", "isDenied": True}


def build_pod(defaults: pod_defaults.PodDefaults) -> dict:
    place = interface.Pod(namespace="team")
    workload = interface.Workload("reader", ("true",), pathlib.PurePath("/w"), image="i", pod=place)
    return pod_defaults.apply(pods.pod(workload, pods.Platform()), pod_defaults.Environment(defaults))


def test_the_advice_for_a_denied_read_gives_all_pods_one_level() -> None:
    finding = volume_checks.judge(WORKS, DENIED, "gp3", "hanse")
    assert finding.result == "failed" and "hanse/hanse-pod-defaults" in finding.next_step
    setting = yaml.safe_load(finding.next_step.split("`")[1])
    context = build_pod(pod_defaults.PodDefaults.model_validate(setting))["spec"]["securityContext"]
    assert context["seLinuxOptions"] == setting["seLinuxOptions"]
    assert context["runAsNonRoot"]


def test_pods_have_no_level_by_default() -> None:
    assert "seLinuxOptions" not in build_pod(pod_defaults.PodDefaults())["spec"]["securityContext"]


def test_proposed_levels_differ_and_have_two_ascending_categories() -> None:
    levels = {volume_checks.propose_level() for _ in range(200)}
    assert len(levels) > 100
    for level in levels:
        low, high = map(int, re.fullmatch(r"s0:c(\d+),c(\d+)", level).groups())
        assert low < high < 1024


@pytest.mark.parametrize(
    "options", [{"level": "c1,c2"}, {"level": "s0:c1\n"}, {"level": "s0", "type": "spc_t"}]
)
def test_anything_but_a_level_is_refused(options: dict) -> None:
    with pytest.raises(pydantic.ValidationError):
        pod_defaults.PodDefaults.model_validate({"seLinuxOptions": options})


def test_other_faults_are_not_blamed_on_selinux(tmp_path: pathlib.Path) -> None:
    written, missing = str(tmp_path / "file"), str(tmp_path / "other/file")
    assert volume_checks.judge(in_pod.write(written), in_pod.read(written), "nfs", "hanse").result == "ok"
    for writer, reader in ((in_pod.write(missing), DENIED), (WORKS, in_pod.read(missing))):
        finding = volume_checks.judge(writer, reader, "nfs", "hanse")
        assert finding.result == "failed" and "SELinux" not in finding.text


@pytest.mark.parametrize(
    ("provisioner", "reclaim_policy", "is_tried"),
    [
        ("ebs.csi.aws.com", "Delete", True),
        ("ebs.csi.aws.com", "Retain", False),
        ("kubernetes.io/no-provisioner", "Delete", False),
    ],
)
def test_no_trial_uses_up_or_leaves_a_volume(provisioner: str, reclaim_policy: str, is_tried: bool) -> None:
    obstacle = volume_checks.find_obstacle({"provisioner": provisioner, "reclaimPolicy": reclaim_policy})
    assert (not obstacle) == is_tried
