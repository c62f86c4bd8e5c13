"""The definitions of kinds that others bring: those of Gateway API, cert-manager and Flux.

They are read out of those projects' own Go modules, which modules/go.sum names by version and checksum, and
stay in the cache of the lab's programs.
"""

from __future__ import annotations

import asyncio
import json
import os
import pathlib
import shutil
import subprocess
from collections.abc import Collection, Mapping

from federation.kube import client
from hanse.installation.distribution import cache
from hanse.simulation.lab import gobuild
from tests.fakes import controlplane, fast_yaml

MODULES = pathlib.Path(__file__).with_name("modules")
FILES = {
    "sigs.k8s.io/gateway-api": ("config/crd/standard/gateway.networking.k8s.io_tlsroutes.yaml",),
    "github.com/cert-manager/cert-manager": (
        "deploy/crds/cert-manager.io_issuers.yaml",
        "deploy/crds/cert-manager.io_certificates.yaml",
    ),
    "github.com/fluxcd/kustomize-controller": (
        "config/crd/bases/kustomize.toolkit.fluxcd.io_kustomizations.yaml",
    ),
    "github.com/fluxcd/source-controller": tuple(
        f"config/crd/bases/source.toolkit.fluxcd.io_{name}.yaml"
        for name in ("buckets", "externalartifacts", "gitrepositories", "ocirepositories")
    ),
}
FOR_THE_DOOR = ("sigs.k8s.io/gateway-api", "github.com/cert-manager/cert-manager")
FLUX = ("github.com/fluxcd/kustomize-controller", "github.com/fluxcd/source-controller")
ATTEMPTS = 2
"""A proxy that fails once often answers the next time."""
ATTEMPT_SECONDS = 180.0


class Unavailable(Exception):
    """A module could not be fetched; the text is a sentence that says what to do."""


def versions() -> Mapping[str, str]:
    """Return the version of each module, as go.sum pins it."""
    words = (line.split() for line in (MODULES / "go.sum").read_text().splitlines())
    return {module: version for module, version, _ in words if not version.endswith("/go.mod")}


def files(modules: Collection[str], variables: Mapping[str, str] = os.environ) -> list[pathlib.Path]:
    """Return the definitions' files, fetched if they are not in the cache. Raises: Unavailable."""
    root = cache.directory(variables)
    paths: list[pathlib.Path] = []
    for module, version in versions().items():
        if module not in modules:
            continue
        directory = root / f"{module.rpartition('/')[2]}-{version}"
        if not directory.exists():
            with cache.locked(root, "definitions", print):
                if not directory.exists():  # another process may have been here
                    _fetch(module, version, directory, variables)
        paths += [directory / pathlib.PurePosixPath(path).name for path in FILES[module]]
    return paths


def _fetch(module: str, version: str, directory: pathlib.Path, variables: Mapping[str, str]) -> None:
    try:
        go = gobuild.toolchain(directory.parent, variables, print)
    except gobuild.BuildFailed as failure:
        raise Unavailable(f"the definitions of {module} are not to be had: {failure}") from failure
    for _ in range(ATTEMPTS):
        source, why = _downloaded(go, f"{module}@{version}", variables)
        if source is not None:
            break
    else:
        raise Unavailable(f"{module} {version} is not to be had ({why}); set GOPROXY to a proxy that has it")
    with cache.new_directory(directory) as partial:
        for path in FILES[module]:
            shutil.copyfile(source / path, partial / pathlib.PurePosixPath(path).name)


def _downloaded(
    go: pathlib.Path, module: str, variables: Mapping[str, str]
) -> tuple[pathlib.Path | None, str]:
    """Where Go has unpacked the module, whose checksum it has compared with go.sum; else why not."""
    command = [str(go), "mod", "download", "-json", module]
    try:
        done = subprocess.run(
            command,
            cwd=MODULES,
            env=gobuild.environment(variables),
            capture_output=True,
            text=True,
            timeout=ATTEMPT_SECONDS,
        )
    except subprocess.TimeoutExpired:
        return None, f"no answer within {ATTEMPT_SECONDS:.0f} s"
    if done.returncode == 0:
        return pathlib.Path(json.loads(done.stdout)["Dir"]), ""
    error_text = json.loads(done.stdout)["Error"] if done.stdout.startswith("{") else done.stderr
    return None, " ".join(error_text.split())


def apply(plane: controlplane.ControlPlane, modules: Collection[str] = FOR_THE_DOOR) -> None:
    """Put the kinds into an API server, and wait until it serves them. Raises: Unavailable."""
    documents = [fast_yaml.load(path.read_text()) for path in files(modules)]

    async def work() -> None:
        async with await client.Client.connect(plane.kubeconfig) as api:
            await controlplane.define(api, documents)

    asyncio.run(work())
