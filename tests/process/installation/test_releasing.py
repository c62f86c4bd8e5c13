"""The steps of a release with the real programs. The registry is one that the test starts."""

from __future__ import annotations

import base64
import dataclasses
import json
import platform
import re
import socket
import subprocess
import sys
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from federation.apps import contents
from federation.system.version import VERSION
from hanse.installation.distribution import images, source
from hanse.installation.distribution.images import archive
from hanse.simulation.lab import programs
from tests.cluster import labs
from tests.fakes import fast_yaml, helm, ports
from tools import conda, releasing
from tools.releasing import ROOT, run

pytestmark = pytest.mark.process

WORKFLOW = ROOT / ".github/workflows/release.yaml"


def make(target: str, directory: Path, options: str = "", registry: str = "own.example/hanse") -> None:
    """Run a target in the environment of the tests, which stays as it is."""
    environment = ("ENVIRONMENT=true", f"BIN={Path(sys.executable).parent}")
    run(
        "make",
        "-C",
        ROOT,
        target,
        *environment,
        f"REGISTRY={registry}",
        f"ARGS=--directory={directory} {options}",
    )


def test_the_workflow_runs_every_step_through_make() -> None:
    workflows = WORKFLOW.read_text() + WORKFLOW.with_name("parts.yaml").read_text()
    targets = " ".join(re.findall(r"run: make ([a-z -]+)", workflows)).split()
    assert set(re.findall(r"releasing (\S+)", run("make", "-nC", ROOT, *targets))) == set(releasing.STEPS)


def test_nothing_is_published_before_the_tests_have_passed() -> None:
    jobs = fast_yaml.load(WORKFLOW.read_text())["jobs"]
    assert [name for name, job in jobs.items() if "permissions" in job] == ["publish"]
    commands = [
        step.get("run", "") for name in jobs["publish"]["needs"] for step in jobs[name].get("steps", ())
    ]
    assert "check" in jobs["publish"]["needs"] and jobs["check"]["with"] == {"target": "release-check"}
    lanes = ("test test-slow test-conformance", "test-dist")
    assert {f"make {targets}" for targets in lanes} <= set(commands)
    assert not re.search(r"\bCI(=false|:)|CLUSTERS", WORKFLOW.read_text()), "it could pass without a pod"
    assert tuple(jobs["python"]["strategy"]["matrix"]["python"]) == contents.IMAGE_PYTHONS


def test_actions_are_pinned_by_commit() -> None:
    for workflow in WORKFLOW.parents[1].rglob("*.yaml"):
        for action in re.findall(r"uses: ([^.].*)", workflow.read_text()):
            assert re.fullmatch(r"\S+@[0-9a-f]{40} # v[\d.]+", action), workflow


@pytest.mark.full
def test_actionlint_accepts_the_workflows() -> None:
    assert run("actionlint", *WORKFLOW.parent.glob("*.yaml")) == ""


@pytest.mark.slow
def test_the_notes_are_this_versions_section_of_the_changelog(tmp_path: Path) -> None:
    make("dist-notes", tmp_path, f"--git-tag=v{VERSION}")
    notes = (tmp_path / "notes.md").read_text()
    assert f"## {VERSION}\n\n{notes}\n## " in (ROOT / "CHANGELOG.md").read_text()
    assert "\n## " not in notes


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("dist-notes --git-tag=v0.0.9", "the tag is v0.0.9"),
        ("dist-manifests", "set it to a host and path"),
        ("dist-manifests --registry=https://own.example", "set it to a host and path"),
        ("dist-manifests --registry=me/hanse", "set it to a host and path"),
        ("push-images --registry=own.example", "first run: make dist-images"),
    ],
)
def test_a_mistake_is_named(tmp_path: Path, arguments: str, message: str) -> None:
    with pytest.raises(SystemExit, match=message):
        releasing.main([*arguments.split(), f"--directory={tmp_path}"])


@pytest.mark.slow
def test_install_files_are_complete_and_name_the_releases_images(tmp_path: Path) -> None:
    make("dist-manifests", tmp_path, registry="own.example/Team/")
    for side, targets in (("hub", ["coordinator"]), ("edge", ["edge-agent", "client"])):
        text = (tmp_path / f"{side}-install.yaml").read_text()
        kinds = [manifest["kind"] for manifest in fast_yaml.load_all(text)]
        assert kinds.index("Namespace") < kinds.index("CustomResourceDefinition") < kinds.index("Deployment")
        assert set(re.findall(r"(?:image|value): (\S+:\S+)", text)) == {
            f"own.example/team/{target}:{VERSION}" for target in targets
        }


def test_images_have_the_pages_that_hanse_serves() -> None:
    pages = {path for name in ("federation/serving", "hanse/ui") for path in (ROOT / name).glob("static/*.*")}
    assert pages and pages <= set(source.files().values())


@pytest.mark.full
def test_make_dist_writes_a_whole_release_of_one_version(tmp_path: Path) -> None:
    make("dist", tmp_path, "--targets=client")
    image = f"client_{VERSION}_{programs.architecture()}"
    manual = (ROOT / "docs/reference/details/installation.md").read_text()
    (hub_file,) = re.findall(r"kubectl apply --server-side -f dist/([\w.-]+)", manual)
    assert {path.name for path in tmp_path.glob("[!.]*")} == {
        *(hub_file, "edge-install.yaml", "notes.md", f"{image}.tar", f"{image}.spdx.json"),
        *(f"hanse-hub-{VERSION}.tgz", f"hanse-edge-{VERSION}.tgz"),
        *(f"hanse-{VERSION}.tar.gz", f"hanse-{VERSION}-py3-none-any.whl"),
        f"hanse-site-{VERSION}-{platform.machine()}.run",
    }
    hub = helm.run("template", "hanse", str(tmp_path / f"hanse-hub-{VERSION}.tgz"))
    assert f"own.example/hanse/coordinator:{VERSION}" in hub
    with zipfile.ZipFile(tmp_path / f"hanse-{VERSION}-py3-none-any.whl") as wheel:
        assert (
            f"newTag: {VERSION}" in wheel.read("hanse/_bundled/manifests/release/kustomization.yaml").decode()
        )


@pytest.fixture
def registry(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """An empty registry. Requests for other hosts, such as Sigstore's, end there too."""
    crane, _, _ = conda.program("crane"), conda.program("cosign"), helm.program()
    assert crane, "install crane or micromamba"
    images.build(["client"], print)  # may download packages
    port = ports.reserve()
    address = f"127.0.0.1:{port}"
    for name in ("HTTPS_PROXY", "HTTP_PROXY", "TUF_MIRROR"):
        monkeypatch.setenv(name, f"http://{address}")
    for name in ("DOCKER_CONFIG", "HELM_CONFIG_HOME", "HELM_CACHE_HOME", "TUF_ROOT"):
        monkeypatch.setenv(name, str(tmp_path / name))
    monkeypatch.setenv("COSIGN_PASSWORD", "")

    def is_listening() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(
        [crane, "registry", "serve", f"--address={address}"], stderr=subprocess.DEVNULL
    ) as server:
        try:
            labs.wait_for(is_listening, "the registry")
            yield f"{address}/hanse"
        finally:
            server.kill()


@pytest.mark.full
def test_a_pushed_release_has_both_processors_sboms_and_signatures(tmp_path: Path, registry: str) -> None:
    """A small image stands for the one that the machine with the other architecture builds."""
    dist, (built,) = tmp_path / "dist", images.build(["client"], print)
    own = built.image.architecture
    (second_architecture,) = {"amd64", "arm64"} - {own}
    dist.mkdir()
    small = dataclasses.replace(
        built.image,
        architecture=second_architecture,
        layers=(archive.compressed(built.image.layers[-1], tmp_path),),
    )
    archive.write([small], dist / f"client_{VERSION}_{second_architecture}.tar")
    (dist / f"client_{VERSION}_{second_architecture}.spdx.json").write_bytes(built.sbom.read_bytes())
    run("cosign", "generate-key-pair", f"--output-key-prefix={tmp_path}/release")
    options = (f"--directory={dist}", f"--registry={registry}", f"--key={tmp_path}/release.key")
    for step in ("dist-charts", "dist-images", "push-images", "push-charts", "sign"):
        releasing.main([step, *options, "--plain-http", "--targets=client"])

    image, chart = f"{registry}/client:{VERSION}", f"{registry}/charts/hanse-edge:{VERSION}"
    index = json.loads(run("crane", "manifest", image))
    digests = {entry["platform"]["architecture"]: entry["digest"] for entry in index["manifests"]}
    assert digests.keys() == {own, second_architecture}
    variant = f"{registry}/client@{digests[own]}"
    assert "PASS" in run("crane", "validate", f"--remote={variant}")
    assert image in helm.run("template", "hanse", f"oci://{chart}", "--plain-http")

    (tmp_path / "root.json").write_text(run("cosign", "trusted-root", "create"))
    trust = (
        f"--key={tmp_path}/release.pub",
        "--insecure-ignore-tlog",
        f"--trusted-root={tmp_path}/root.json",
    )
    for reference in (image, variant, chart):
        run("cosign", "verify", *trust, reference)
    envelope = json.loads(run("cosign", "verify-attestation", *trust, "--type=spdxjson", variant))
    packages = json.loads(base64.b64decode(envelope["payload"]))["predicate"]["packages"]
    assert {(package["name"], package["versionInfo"]) for package in packages} > {
        (image, digests[own]),
        ("hanse", VERSION),
    }
    run("cosign", "verify-blob", *trust, f"--bundle={dist}/SHA256SUMS.sigstore.json", dist / "SHA256SUMS")
    subprocess.run(["sha256sum", "--check", "SHA256SUMS"], cwd=dist, check=True)
