"""Builds Hanse's images from the Dockerfile."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from hanse.common.installed import bundled
from hanse.installation.distribution import cache, source
from hanse.installation.distribution.images import layers
from hanse.installation.distribution.images.targets import MODELS, TARGETS, Layer

ENVIRONMENT = {
    "DOCKER_BUILDKIT": "1",
    # An attestation makes an image look like one for two platforms, and a node cannot import the second.
    "BUILDX_NO_DEFAULT_ATTESTATIONS": "1",
}
ANSWER_SECONDS = 20.0
FIRST_WITH_BUILDX = 23


def is_available() -> bool:
    """Return whether Docker's daemon answers. The command is often there without one."""
    try:
        return subprocess.run(["docker", "info"], capture_output=True, timeout=ANSWER_SECONDS).returncode == 0
    except (OSError, subprocess.TimeoutExpired):
        return False


def advise_on_buildx() -> str:
    """Return the next step if builds fail because Docker 23 or later has no buildx; otherwise "".

    Earlier versions have BuildKit built in, and Podman under the name `docker` reports its own version.
    """
    major = _ask("version", "--format", "{{.Client.Version}}").partition(".")[0]
    if not major.isdecimal() or int(major) < FIRST_WITH_BUILDX or _ask("buildx", "version"):
        return ""
    return (
        f"Docker {major} needs the buildx plugin to build images; install the docker-buildx package (Ubuntu, "
        "Homebrew) or docker-buildx-plugin (Docker's repositories)"
    )


def _ask(*arguments: str) -> str:
    """Return the output of a Docker command; empty if it fails."""
    try:
        done = subprocess.run(["docker", *arguments], capture_output=True, text=True, timeout=ANSWER_SECONDS)
    except (OSError, subprocess.TimeoutExpired):
        return ""
    return "" if done.returncode else done.stdout.strip()


def build_command(target: str, name: str, context: Path) -> list[str]:
    dockerfile = bundled.MANIFESTS / "images" / "Dockerfile"
    return ["docker", "build", "--file", str(dockerfile), "--target", target, "--tag", name, str(context)]


def write_context(directory: Path) -> None:
    """Write what the Dockerfile copies. Site-packages cannot be the context: it has no requirements/."""
    source.copy(directory)
    shutil.copytree(bundled.REQUIREMENTS, directory / "requirements")


def archive(
    names: Mapping[str, str], root: Path, on_progress: cache.Progress, models: Sequence[Path] = ()
) -> Path:
    """Build these targets under these names, and return one archive with all.

    models: directories of pretrained models in a Hugging Face cache, for the images with transformers.

    Raises: layers.ImagesMissing with Docker's last words.
    """
    with tempfile.TemporaryDirectory() as context:
        write_context(Path(context))
        for target, name in names.items():
            on_progress(f"building {name} with Docker")
            _run(build_command(target, name, Path(context)))
            if models and Layer.MODELS in TARGETS[target].layers:
                _add_models(name, models)
    on_progress("writing the archive")
    # A lab needs two archives at a time: the hub's and the edges'.
    layers.keep_newest(root, "with-docker*.tar", 1)
    path = root / f"with-docker.{'+'.join(sorted(names))}.tar"
    with cache.new_file(path) as partial:
        _run(["docker", "save", "--output", str(partial), *names.values()])
    return path


def _add_models(name: str, models: Sequence[Path]) -> None:
    """Replace an image by one that also has these models."""
    with tempfile.TemporaryDirectory() as context:
        layers.copy_models(models, Path(context) / "hub")
        (Path(context) / "Dockerfile").write_text(f"FROM {name}\nCOPY hub {MODELS}\n")
        _run(["docker", "build", "--tag", name, context])


def _run(command: Sequence[str]) -> None:
    done = subprocess.run(
        command, capture_output=True, text=True, stdin=subprocess.DEVNULL, env={**os.environ, **ENVIRONMENT}
    )
    if done.returncode:
        error_text = "; ".join(line.strip() for line in done.stderr.strip().splitlines()[-3:])
        failure = f"`{' '.join(command[:2])}` failed: {error_text or f'status {done.returncode}'}"
        advice = advise_on_buildx() if command[1] == "build" else ""
        raise layers.ImagesMissing(f"{failure}; {advice}" if advice else failure)
