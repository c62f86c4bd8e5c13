"""Images without Docker: archives that nodes import, as the Dockerfile's, and what is in them."""

from __future__ import annotations

import functools
import hashlib
import importlib.metadata
import json
import os
import re
import subprocess
import sys
import tarfile
from pathlib import Path

import grimp
import pytest
from packaging.utils import canonicalize_name

from hanse.apps.packages import image_locks
from hanse.installation.distribution import images, source
from hanse.installation.distribution.images import archive, layers, sbom, with_docker
from hanse.installation.distribution.images.targets import (
    ENVIRONMENT,
    PROGRAMS,
    TARGETS,
    USER,
    Layer,
    reference,
    site_packages,
)

ROOT = Path(__file__).resolve().parents[5]
DOCKERFILE = (ROOT / "manifests" / "images" / "Dockerfile").read_text().replace("${PYTHON}", "3.11")


def layer(directory: Path, name: str, content: str) -> archive.LayerFile:
    tree = directory / f"tree-{name}"
    (tree / "opt").mkdir(parents=True)
    (tree / "opt" / name).write_text(content)
    path = directory / f"{name}.tar"
    archive.pack(tree, path)
    return archive.LayerFile(path, archive.file_digest(path), path.stat().st_size, name)


def image(name: str, *files: archive.LayerFile) -> archive.Image:
    return archive.Image(
        reference=f"localhost/hanse/{name}:1",
        layers=files,
        architecture="amd64",
        entrypoint=("python3", "-m", name),
        environment={"A": "b"},
        user="65532:65532",
        labels={"title": name},
    )


def read(path: Path) -> dict[str, bytes]:
    with tarfile.open(path) as tar:
        return {member.name: tar.extractfile(member).read() for member in tar if member.isreg()}  # type: ignore[union-attr]


def test_an_archive_is_an_oci_layout_and_docker_reads_it_too(tmp_path: Path) -> None:
    """Every blob has the digest that its name says, and both indices lead to the same layers."""
    base, own = layer(tmp_path, "base", "python"), layer(tmp_path, "source", "hanse")
    archive.write([image("client", base, own)], tmp_path / "image.tar")
    files = read(tmp_path / "image.tar")
    for name, content in files.items():
        if name.startswith("blobs/sha256/"):
            assert hashlib.sha256(content).hexdigest() == name.rpartition("/")[2]
    (listed,) = json.loads(files["index.json"])["manifests"]
    assert listed["annotations"]["io.containerd.image.name"] == "localhost/hanse/client:1"
    manifest = json.loads(files["blobs/" + listed["digest"].replace(":", "/")])
    assert [layer["digest"] for layer in manifest["layers"]] == [base.digest, own.digest]
    config = json.loads(files["blobs/" + manifest["config"]["digest"].replace(":", "/")])
    assert config["rootfs"]["diff_ids"] == [base.digest, own.digest]
    assert config["config"]["User"] == "65532:65532"
    assert config["config"]["Entrypoint"] == ["python3", "-m", "client"]
    (docker,) = json.loads(files["manifest.json"])
    assert docker["RepoTags"] == ["localhost/hanse/client:1"]
    assert all(name in files for name in (docker["Config"], *docker["Layers"]))


def test_a_shared_layer_is_once_in_an_archive(tmp_path: Path) -> None:
    """Two images on one base: three layers, not four."""
    base = layer(tmp_path, "base", "python")
    two = [image(name, base, layer(tmp_path, name, name)) for name in ("client", "edge-agent")]
    archive.write(two, tmp_path / "images.tar")
    blobs = [name for name in read(tmp_path / "images.tar") if name.startswith("blobs/")]
    assert len(blobs) == len(set(blobs)) == 3 + 2 * 2
    assert len(json.loads(read(tmp_path / "images.tar")["manifest.json"])) == 2


def test_a_layer_does_not_depend_on_who_makes_it_or_when(tmp_path: Path) -> None:
    """Dates and owners are left out, names are in order, links and modes stay."""
    paths = []
    for which in ("one", "two"):
        tree = tmp_path / which
        (tree / "bin").mkdir(parents=True)
        for name in sorted(["b", "a"], reverse=which == "two"):
            (tree / "bin" / name).write_text(name)
        (tree / "bin" / "a").chmod(0o755)
        (tree / "bin" / "link").symlink_to("a")
        paths.append(tmp_path / f"{which}.tar")
        archive.pack(tree, paths[-1], "usr/local")
    assert paths[0].read_bytes() == paths[1].read_bytes()
    with tarfile.open(paths[0]) as tar:
        members = {member.name: member for member in tar}
    assert list(members) == [
        "usr", "usr/local", "usr/local/bin", "usr/local/bin/a", "usr/local/bin/b", "usr/local/bin/link",
    ]  # fmt: skip
    assert members["usr/local/bin/a"].mode == 0o755
    assert {(m.uid, m.gid, m.mtime, m.uname) for m in members.values()} == {(0, 0, 0, "")}


# --- the Dockerfile agrees ----------------------------------------------------------------------------------


def stages() -> dict[str, tuple[str, str]]:
    """Each stage of the Dockerfile: its base and its text."""
    joined = DOCKERFILE.replace("\\\n", " ")
    parts = re.split(r"^FROM ", joined, flags=re.MULTILINE)[1:]
    by_name = {}
    for part in parts:
        head, _, body = part.partition("\n")
        base, _, name = head.partition(" AS ")
        by_name[name.strip()] = (base.strip(), body)
    return by_name


def inherited(name: str) -> str:
    """The text of a stage and of all stages on which it is based."""
    base, body = stages()[name]
    return (inherited(base) if base in stages() else "") + body


def test_the_dockerfile_has_the_same_targets() -> None:
    """Each image is a stage, and the last stages are the images."""
    assert list(stages())[-len(TARGETS) :] == list(TARGETS)


@pytest.mark.parametrize("name", TARGETS)
def test_the_dockerfile_agrees_on_user_entrypoint_and_environment(name: str) -> None:
    """Whoever moves from one way of building to the other changes no manifest."""
    text = inherited(name)
    assert re.findall(r"^USER (.+)$", text, re.MULTILINE)[-1] == f"{USER}:{USER}"
    entry = re.findall(r"^ENTRYPOINT (.+)$", text, re.MULTILINE)[-1]
    assert tuple(json.loads(entry)) == TARGETS[name].entrypoint
    set_ = " ".join(re.findall(r"^ENV (.+)$", text, re.MULTILINE))
    variables = dict(pair.split("=", 1) for pair in set_.split())
    assert variables == {**ENVIRONMENT, **TARGETS[name].environment}


@pytest.mark.parametrize("name", TARGETS)
def test_the_dockerfile_agrees_on_what_is_inside(name: str) -> None:
    """Envoy is in the coordinator alone, torch in one client and one aggregator, and Hanse comes last."""
    copied = re.findall(r"^COPY --from=(\S+)", inherited(name), re.MULTILINE)
    assert ("envoy" in copied) == (Layer.ENVOY in TARGETS[name].layers)
    assert ("packages-stores" in copied) == (Layer.STORES in TARGETS[name].layers)
    assert ("packages-parquet" in copied) == (Layer.PARQUET in TARGETS[name].layers)
    assert ("packages-tracker" in copied) == (Layer.TRACKER in TARGETS[name].layers)
    assert ("packages-torch" in copied) == (Layer.TORCH in TARGETS[name].layers)
    assert ("packages-sklearn" in copied) == (Layer.SKLEARN in TARGETS[name].layers)
    assert ("packages-transformers" in copied) == (Layer.TRANSFORMERS in TARGETS[name].layers)
    assert ("packages" in copied) == (Layer.DEPENDENCIES in TARGETS[name].layers) == (name != "edge-agent")
    assert ("--from=source /hanse " in inherited(name)) == (Layer.SOURCE in TARGETS[name].layers)
    assert "packages-edge" in copied and "--from=source /hanse-edge " in inherited(name)
    assert copied[-1] == "source"
    assert TARGETS[name].layers[-1] is (Layer.EDGE_SOURCE if name == "edge-agent" else Layer.SOURCE)


@pytest.mark.parametrize("name", TARGETS)
def test_the_dockerfile_agrees_on_the_layout(name: str) -> None:
    places = set(re.findall(r"^COPY --from=\S+ \S+ (\S+)$", inherited(name), re.MULTILINE))
    commands = set() if name == "edge-agent" else {f"{PROGRAMS}/hanse"}
    assert places == {"/", site_packages("3.11"), *commands}


def test_the_dockerfile_names_only_stages_that_there_are() -> None:
    """Each COPY --from and each FROM leads to an earlier stage or to the one base."""
    earlier: list[str] = []
    for name, (base, body) in stages().items():
        assert base == "${BASE}" or base in earlier
        assert all(stage in earlier for stage in re.findall(r"--from=(\S+)", body))
        earlier.append(name)
    for path in re.findall(r"^COPY (?!--)(.+) \S+$", DOCKERFILE, re.MULTILINE):
        assert all((ROOT / name).exists() for name in path.split())


def test_each_package_layer_of_the_dockerfile_sees_only_its_own_lock() -> None:
    """`package_layer` checks hashes and builds nothing, so no other step may install a package."""
    assert "pip" not in DOCKERFILE
    installing = [name for name, (_, body) in stages().items() if "RUN python package_layer.py" in body]
    assert len(installing) == 9
    for name in installing:
        script, lock = re.findall(r"^COPY (.+) \.$", inherited(name), re.MULTILINE)
        assert script == "hanse/installation/distribution/package_layer.py"
        assert image_locks.select(ROOT / "requirements", Path(lock.removeprefix("--from=locks ")).stem)


# --- what is in an image ------------------------------------------------------------------------------------

PROGRAMS_OF_THE_AGENTS_IMAGE = (
    *(f"edge_agent.{name}.__main__" for name in ("gate", "fetch", "packages", "parts")),
    "edge_agent.__main__",
    "edge_agent.client.network_check",
    "edge_agent.gate.archived_lines",
    "edge_agent.gate.key_replacement",
    "edge_agent.gate.shared_models",
    "federation.audit.__main__",
    "federation.trust.pinning",  # for `hanse doctor`
)


@pytest.mark.parametrize(
    "selection",
    ["edge", "packages", "stores", "parquet", "tracker", "sklearn", "torch", "transformers", "envoy"],
)
def test_the_dockerfile_gets_its_locks_from_a_file_that_runs_alone(selection: str) -> None:
    """Nothing but Python is there yet: isolated, and outside the checkout."""
    done = subprocess.run(
        [sys.executable, "-I", "-S", str(Path(image_locks.__file__)), str(ROOT / "requirements"), selection],
        capture_output=True, text=True, check=True, cwd="/",
    )  # fmt: skip
    assert done.stdout == image_locks.select(ROOT / "requirements", selection)
    assert done.stdout.count("--hash=sha256:") >= 1


def list_locked(*selections: str) -> set[str]:
    return set(
        image_locks.entries("".join(image_locks.select(ROOT / "requirements", own) for own in selections))
    )


def test_the_agents_image_has_what_its_programs_import_and_nothing_for_the_hub_or_apps() -> None:
    graph = grimp.build_graph(
        "edge_agent",
        "federation",
        include_external_packages=True,
        exclude_type_checking_imports=True,
        cache_dir=None,
    )
    imported, pending = set(), set(PROGRAMS_OF_THE_AGENTS_IMAGE)
    while pending:
        imported.add(module := pending.pop())
        pending |= {
            module.rpartition(".")[0] or module,
            *graph.find_modules_directly_imported_by(module),
        } - imported
    libraries = {module for module in imported if "." not in module} - sys.stdlib_module_names
    providers = importlib.metadata.packages_distributions()
    locked = list_locked("edge", "stores", "parquet")

    for library in libraries - {"edge_agent", "federation"}:
        assert locked & set(map(canonicalize_name, providers[library])), library
    assert not locked & {"flwr", "kopf", "typer", "fastapi"}


def test_the_edges_lock_agrees_with_the_base() -> None:
    edge, base = (
        image_locks.entries((ROOT / f"requirements/{name}.txt").read_text()) for name in ("edge", "base")
    )
    versions = functools.partial(re.findall, r"==([^\s;]+)")
    assert {name: versions(entry) for name, entry in edge.items()} == {
        name: versions(base[name]) for name in edge
    }


def test_the_images_have_what_hanse_imports_and_no_tools() -> None:
    """The lock of the packages is runtime.txt without what only a checkout or another layer needs."""
    named = list_locked("edge", "packages")
    assert (
        named
        == set(image_locks.entries((ROOT / "requirements/runtime.txt").read_text()))
        - image_locks.NOT_IN_IMAGES
    )
    assert {"flwr", "numpy", "grpcio", "kopf", "kubernetes", "pydantic", "cryptography", "uv"} <= set(named)
    assert not set(named) & image_locks.NOT_IN_IMAGES
    assert not set(named) & {"pytest", "ruff", "mypy", "torch"}


@pytest.mark.parametrize(
    ("selection", "has"), [("torch", {"torch", "scikit-learn"}), ("sklearn", {"pandas", "scikit-learn"})]
)
def test_more_packages_are_added_and_repeat_none(selection: str, has: set[str]) -> None:
    """The layer above has only what the one below lacks."""
    added = image_locks.entries(image_locks.select(ROOT / "requirements", selection))
    assert has <= set(added)
    assert not set(added) & list_locked("edge", "packages")


def test_clients_cannot_open_object_stores_or_send_traces() -> None:
    """The packages for both are only in images of programs that do it."""
    added = set(image_locks.entries(image_locks.select(ROOT / "requirements", "stores")))
    assert {"obstore", "opentelemetry-sdk"} <= added
    assert all(name.startswith(("obstore", "opentelemetry-", "googleapis-common-protos")) for name in added)
    assert [name for name, target in TARGETS.items() if Layer.STORES in target.layers] == [
        "coordinator",
        "edge-agent",
        "aggregator-sklearn",
        "aggregator-torch",
        "aggregator-transformers",
    ]


def test_only_the_hubs_images_have_mlflow_and_only_the_agents_has_pyarrow() -> None:
    assert "mlflow-skinny" in list_locked("tracker")
    assert list_locked("parquet") == {"pyarrow"}
    others = list_locked("edge", "packages", "stores", "sklearn", "torch", "transformers")
    assert not others & {"mlflow-skinny", "databricks-sdk", "pyarrow"}
    for name, target in TARGETS.items():
        assert (Layer.TRACKER in target.layers) != target.runs_at_edges
        assert (Layer.PARQUET in target.layers) == (name == "edge-agent")


def test_an_aggregator_with_torch_has_what_the_hubs_own_has() -> None:
    """But for the door; and it shares its large layer with the client's."""
    assert set(TARGETS["coordinator"].layers) - {Layer.ENVOY} < set(TARGETS["aggregator-torch"].layers)
    for name in (*images.WITH_TORCH, *images.WITH_TRANSFORMERS):
        assert Layer.TORCH in TARGETS[name].layers
        assert name not in images.DEFAULT


def test_transformers_are_above_torch() -> None:
    """Their layer repeats no package of the layers below."""
    added = set(image_locks.entries(image_locks.select(ROOT / "requirements", "transformers")))
    assert {"transformers", "peft", "tokenizers"} <= added
    for below in ("edge", "packages", "torch"):
        assert not added & set(image_locks.entries(image_locks.select(ROOT / "requirements", below)))


def test_a_lock_with_one_version_for_each_python_stays_whole() -> None:
    """Both lines are kept with their hashes; the installer chooses by the marker."""
    text = (
        "# Made\n"
        "numpy==2.4 ; python_full_version < '3.12' \\\n    --hash=sha256:aa \\\n    --hash=sha256:bb\n"
        "numpy==2.5 ; python_full_version >= '3.12' \\\n    --hash=sha256:cc\n"
        "zipp==3 \\\n    --hash=sha256:dd\n"
    )
    entries = image_locks.entries(text)
    assert list(entries) == ["numpy", "zipp"]
    assert image_locks.without(entries, {"zipp"}) + entries["zipp"] == text.removeprefix("# Made\n")


def test_the_source_layer_has_hanse_and_nothing_of_a_checkout() -> None:
    """All packages, no caches, no tests, no Go modules."""
    sources = {str(path) for path in source.files()}
    assert {name.partition("/")[0] for name in sources} == {
        "coordinator",
        "edge_agent",
        "federation",
        "hanse",
    }
    assert "hanse/_bundled/manifests/edge/keep/Kustomization" in sources
    assert {"coordinator/__main__.py", "edge_agent/client/__main__.py", "federation/py.typed"} <= sources
    assert not [name for name in sources if re.search(r"__pycache__|/\.|^tests|/binaries/|go\.sum", name)]


@pytest.mark.slow
def test_docker_gets_a_context_from_which_it_installs_the_same_files(tmp_path: Path) -> None:
    """The context has the layout of an installation. The Dockerfile's step runs in it."""
    context, packages = tmp_path / "context", tmp_path / "packages"
    with_docker.write_context(context)
    for paths in re.findall(r"^COPY (?!--)(.+) \S+$", DOCKERFILE, re.MULTILINE):
        assert all((context / path).exists() for path in paths.split())
    (module,) = re.findall(r"python -B -m (\S+) /hanse /out/hanse /hanse-edge", DOCKERFILE)
    subprocess.run(
        [sys.executable, "-B", "-m", module, packages, tmp_path / "hanse", tmp_path / "edge"],
        cwd=context,
        check=True,
    )
    assert {path.name for path in packages.iterdir()} == {"coordinator", "hanse"}
    installed = {
        path.relative_to(part)
        for part in (packages, tmp_path / "edge")
        for path in part.rglob("*")
        if path.is_file()
    }
    assert {path.name for path in installed ^ set(source.files())} == {"METADATA"}
    assert os.access(tmp_path / "hanse", os.X_OK)


@pytest.mark.parametrize(
    ("component", "want"),
    [
        (sbom.Component("deb", "libc6", "2.36-9+deb12u13"), "pkg:deb/debian/libc6@2.36-9%2Bdeb12u13"),
        (sbom.Component("deb", "zlib1g", "1:1.2.13"), "pkg:deb/debian/zlib1g@1%3A1.2.13"),
        (sbom.Component("pypi", "Pydantic_Core", "2.50.4"), "pkg:pypi/pydantic-core@2.50.4"),
    ],
)
def test_a_component_has_a_package_url(component: sbom.Component, want: str) -> None:
    """As scanners look them up."""
    assert component.url == want


def test_the_list_of_contents_names_every_package_once(tmp_path: Path) -> None:
    """SPDX: the image contains each, with its version and the licence that it states."""
    described = tmp_path / "rich-14.3.dist-info"
    described.mkdir()
    (described / "METADATA").write_text(
        "Metadata-Version: 2.4\nName: rich\nVersion: 14.3\nLicense-Expression: MIT\n\nText: no header\n"
    )
    components = [*sbom.distributions(tmp_path), sbom.Component("deb", "libc6", "2.36")]
    document = sbom.document("localhost/hanse/client:1", "sha256:ab", components * 2, "2026-01-31T12:00:00Z")
    packages = {package["name"]: package for package in document["packages"]}
    assert list(packages) == ["localhost/hanse/client:1", "libc6", "rich"]
    assert packages["rich"]["licenseDeclared"] == "MIT"
    identifiers = [package["SPDXID"] for package in document["packages"]]
    assert len(identifiers) == len(set(identifiers))
    assert all(re.fullmatch(r"SPDXRef-[A-Za-z0-9.-]+", identifier) for identifier in identifiers)
    contained = [relationship["relatedSpdxElement"] for relationship in document["relationships"]]
    assert contained == identifiers


def test_an_unknown_image_is_refused_with_the_choice(tmp_path: Path) -> None:
    """Before anything is made."""
    with pytest.raises(ValueError, match="There is no image server; choose among coordinator, edge-agent"):
        images.build(["server"], print, variables={"XDG_CACHE_HOME": str(tmp_path)})
    assert list(tmp_path.iterdir()) == []


def test_images_are_named_without_a_registry() -> None:
    """No node asks a registry for a name under localhost."""
    assert reference(TARGETS["client-torch"], "0.1.0") == "localhost/hanse/client-torch:0.1.0"


def test_only_the_newest_of_a_kind_are_kept(tmp_path: Path) -> None:
    """Layers and archives of half a gigabyte must not fill the disk."""
    for number in range(5):
        (tmp_path / f"client.{number}.tar").write_text("x")
        os.utime(tmp_path / f"client.{number}.tar", (number, number))
    (tmp_path / "other.tar").write_text("x")
    layers.keep_newest(tmp_path, "client.*.tar", 2)
    assert sorted(path.name for path in tmp_path.iterdir()) == ["client.3.tar", "client.4.tar", "other.tar"]


@pytest.mark.parametrize("umask", [0o002, 0o027, 0o077])
def test_a_layers_modes_do_not_depend_on_the_umask(tmp_path: Path, umask: int) -> None:
    (tmp_path / "root/bin").mkdir(parents=True)
    for name, mode in (("bin/tool", 0o777), ("bin/notes", 0o666), ("bin", 0o777)):
        (tmp_path / "root" / name).touch()
        (tmp_path / "root" / name).chmod(mode & ~umask)
    archive.pack(tmp_path / "root", tmp_path / "layer.tar")
    with tarfile.open(tmp_path / "layer.tar") as layer:
        assert {member.name: member.mode for member in layer} == {
            "bin": 0o755,
            "bin/notes": 0o644,
            "bin/tool": 0o755,
        }
