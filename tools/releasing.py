"""The steps of a release. Each is a target of the Makefile, and reads or writes files in dist/."""

from __future__ import annotations

import argparse
import dataclasses
import json
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from federation.system.version import VERSION
from hanse.installation.distribution import images, wheels
from hanse.installation.distribution.images import archive
from tools import conda, site_archive

ROOT = Path(__file__).resolve().parents[1]
PLACEHOLDER = "registry.example/hanse"
OVERLAYS = {"hub": "loadbalancer", "edge": "base"}
IMAGES = (*images.DEFAULT, *images.WITH_SKLEARN)
_REGISTRY = re.compile(
    r"(localhost|[a-z0-9-]+(\.[a-z0-9-]+)+|[a-z0-9-]+(?=:))(:\d+)?(/[a-z0-9][a-z0-9._-]*)*"
)
_PACKAGES = {"helm": "kubernetes-helm", "kubectl": "kubernetes-client"}


class ReleaseFailed(Exception):
    """The text has the cause and the next step."""


@dataclasses.dataclass(frozen=True)
class Release:
    """The options of `main`."""

    directory: Path
    registry: str = ""
    targets: Sequence[str] = IMAGES
    git_tag: str = ""
    key: str = ""
    plain_http: bool = False

    def files(self, pattern: str, step: str) -> list[Path]:
        """Return what an earlier step wrote."""
        if paths := sorted(self.directory.glob(pattern)):
            return paths
        raise ReleaseFailed(f"{self.directory} has no {pattern}; first run: make {step}")


def write_notes(release: Release) -> None:
    if release.git_tag not in ("", f"v{VERSION}"):
        raise ReleaseFailed(
            f"the tag is {release.git_tag}, and federation/system/version.py has {VERSION}; correct one"
        )
    changelog = (ROOT / "CHANGELOG.md").read_text("utf-8")
    section = re.search(rf"(?ms)^## {re.escape(VERSION)}(?: [^\n]*)?\n(.*?)(?=^## |\Z)", changelog)
    if not section or not section[1].strip():
        raise ReleaseFailed(f"CHANGELOG.md says nothing under `## {VERSION}`; add this section")
    (release.directory / "notes.md").write_text(section[1].strip() + "\n", "utf-8")


def build_wheel(release: Release) -> None:
    """Build from a copy of the files that git tracks, so that nobody's runs or data get in."""
    with tempfile.TemporaryDirectory() as source:
        for name in run("git", "-C", ROOT, "ls-files", "-z", ":!tests").split("\0"):
            if (ROOT / name).is_file():
                Path(source, name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / name, Path(source, name))
        options = ("--quiet", "--offline", "--no-build-isolation", "--python", sys.executable)
        run(sys.executable, "-m", "uv", "build", *options, "--out-dir", release.directory, source)


def build_site_archive(release: Release) -> None:
    try:
        print(site_archive.build(release.directory))
    except (site_archive.NotBuilt, wheels.WheelsMissing) as error:
        raise ReleaseFailed(str(error)) from error


def write_manifests(release: Release) -> None:
    for side, overlay in OVERLAYS.items():
        # With `setup` first, `kubectl delete -f` meets it while the policy that keeps it still exists.
        parts = [run("kubectl", "kustomize", ROOT / "manifests" / side / part) for part in ("setup", overlay)]
        text = f"# Hanse {VERSION}. Apply it with: kubectl apply --server-side -f FILE\n" + "---\n".join(
            parts
        )
        (release.directory / f"{side}-install.yaml").write_text(
            text.replace(PLACEHOLDER, release.registry), "utf-8"
        )


def pack_charts(release: Release) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        for side in OVERLAYS:
            chart = shutil.copytree(ROOT / "charts" / side, Path(scratch, side))
            for path in (chart / "values.yaml", chart / "values.schema.json", chart / "README.md"):
                path.write_text(path.read_text("utf-8").replace(PLACEHOLDER, release.registry), "utf-8")
            run("helm", "package", chart, "--destination", release.directory)


def build_images(release: Release) -> None:
    """Write TARGET_VERSION_ARCHITECTURE.tar, which nodes can also import, and its SBOM."""
    built_images = images.build(release.targets, print)
    with tempfile.TemporaryDirectory() as scratch:
        layers = {layer for built in built_images for layer in built.image.layers}
        compressed = {layer: archive.compressed(layer, Path(scratch)) for layer in layers}
        for built in built_images:
            image = dataclasses.replace(
                built.image,
                reference=f"{release.registry}/{built.target}:{VERSION}",
                layers=tuple(compressed[layer] for layer in built.image.layers),
            )
            path = release.directory / f"{built.target}_{VERSION}_{image.architecture}.tar"
            archive.write([image], path)
            digest = archive.digest(archive.manifest(image))
            sbom = built.sbom.read_text().replace(built.name, image.reference)
            path.with_suffix(".spdx.json").write_text(sbom.replace(built.digest[7:], digest[7:]))


def push_images(release: Release) -> None:
    insecure = ("--insecure",) if release.plain_http else ()
    variants: dict[str, list[str]] = {}
    for path, reference in _image_files(release):
        with tempfile.TemporaryDirectory() as layout, tarfile.open(path) as tar:
            for member in tar:
                if re.fullmatch(r"index\.json|oci-layout|blobs/sha256/\w+", member.name) and member.isreg():
                    Path(layout, member.name).parent.mkdir(parents=True, exist_ok=True)
                    tar.makefile(member, str(Path(layout, member.name)))
            run("crane", "push", *insecure, layout, reference)
        variants.setdefault(reference.partition("@")[0], []).append(f"--manifest={reference}")
    indexes = [
        run("crane", "index", "append", *insecure, *manifests, f"--tag={repository}:{VERSION}").strip()
        for repository, manifests in variants.items()
    ]
    _record(release, "images", indexes)


def push_charts(release: Release) -> None:
    plain = ("--plain-http",) if release.plain_http else ()
    references = []
    for chart in release.files(f"hanse-*-{VERSION}.tgz", "dist-charts"):
        output = run("helm", "push", *plain, chart, f"oci://{release.registry}/charts", with_stderr=True)
        (digest,) = re.findall(r"Digest: (\S+)", output)
        references.append(f"{release.registry}/charts/{chart.name.removesuffix(f'-{VERSION}.tgz')}@{digest}")
    _record(release, "charts", references)


def sign(release: Release) -> None:
    """Sign the digests that were pushed, not tags, which somebody may have moved since."""
    signer = ["--yes"]
    if release.key:
        signer += [f"--key={release.key}", "--use-signing-config=false", "--tlog-upload=false"]
    plain = ("--allow-http-registry",) if release.plain_http else ()
    records = release.files(f"pushed-*-{VERSION}.txt", "push-images push-charts")
    for reference in (line for record in records for line in record.read_text().split()):
        run("cosign", "sign", *signer, *plain, "--recursive", reference)
    for path, reference in _image_files(release):
        run(
            "cosign",
            "attest",
            *signer,
            *plain,
            "--type=spdxjson",
            "--predicate",
            path.with_suffix(".spdx.json"),
            reference,
        )
    assets = sorted([*release.directory.glob(f"*{VERSION}*"), *release.directory.glob("*-install.yaml")])
    sums = release.directory / "SHA256SUMS"
    sums.write_text("".join(f"{archive.file_digest(path)[7:]}  {path.name}\n" for path in assets))
    run("cosign", "sign-blob", *signer, f"--bundle={sums}.sigstore.json", sums)


def _image_files(release: Release) -> Iterator[tuple[Path, str]]:
    """Yield each image's archive, and its reference by digest."""
    for path in release.files(f"*_{VERSION}_*.tar", "dist-images"):
        with tarfile.open(path) as tar:
            index = tar.extractfile("index.json")
            assert index is not None
            (manifest,) = json.load(index)["manifests"]
        yield path, f"{release.registry}/{path.name.partition('_')[0]}@{manifest['digest']}"


def _record(release: Release, kind: str, references: Sequence[str]) -> None:
    (release.directory / f"pushed-{kind}-{VERSION}.txt").write_text("\n".join(references) + "\n")
    print(*references, sep="\n")


def run(name: str, *arguments: str | Path, with_stderr: bool = False) -> str:
    """Run a program and return its output. Its questions and progress go to the terminal."""
    program = conda.program(name, _PACKAGES.get(name, ""))
    if program is None:
        raise ReleaseFailed(f"this step needs {name}; install it, or install micromamba to fetch it")
    stderr = subprocess.STDOUT if with_stderr else None
    done = subprocess.run([program, *arguments], stdout=subprocess.PIPE, stderr=stderr, encoding="utf-8")
    if done.returncode:
        raise ReleaseFailed(f"{done.stdout}{name} {arguments[0]} failed; the lines above have the reason")
    return done.stdout


STEPS = {
    "dist-notes": write_notes,
    "dist-wheel": build_wheel,
    "dist-site": build_site_archive,
    "dist-manifests": write_manifests,
    "dist-charts": pack_charts,
    "dist-images": build_images,
    "push-images": push_images,
    "push-charts": push_charts,
    "sign": sign,
}


def registry_of(typed: str) -> str:
    """Return the value of REGISTRY as images spell it, or exit."""
    registry = typed.lower().rstrip("/")
    if not _REGISTRY.fullmatch(registry):
        sys.exit(f"REGISTRY is {registry!r}; set it to a host and path, such as ghcr.io/you/hanse")
    return registry


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("step", choices=STEPS)
    parser.add_argument("--registry", default="", help="host and path for images and charts")
    parser.add_argument("--directory", type=Path, default=ROOT / "dist", help="for the files (default: dist)")
    parser.add_argument(
        "--targets",
        nargs="+",
        choices=images.TARGETS,
        default=IMAGES,
        help="images (default: all without PyTorch)",
    )
    parser.add_argument("--git-tag", default="", help="a tag that must name this version")
    parser.add_argument(
        "--key", default="", help="cosign key (default: your identity, in Sigstore's public log)"
    )
    parser.add_argument("--plain-http", action="store_true", help="the registry has no TLS")
    options = vars(parser.parse_args(arguments))
    step = STEPS[options.pop("step")]
    if step not in (write_notes, build_wheel, build_site_archive):
        options["registry"] = registry_of(options["registry"])
    release = Release(**options)
    release.directory.mkdir(parents=True, exist_ok=True)
    try:
        step(release)
    except (ReleaseFailed, images.ImagesMissing) as failure:
        sys.exit(str(failure))


if __name__ == "__main__":
    main()
