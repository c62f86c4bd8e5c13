"""Builds Hanse's images from packages, without Docker or a registry, as archives for a lab's nodes.

The images have the same users, entrypoints and packages as those that manifests/images/Dockerfile builds with
Docker.

    built = build(["edge-agent", "client"], print)
    archive = together(built)          # for `ctr images import`, or Lab.load

`targets` describes the images, `layers` makes their layers, and `archive` writes the file. Start reading in
`targets`.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from federation.system.version import VERSION
from hanse.installation.distribution import cache, processors
from hanse.installation.distribution.images import archive, layers, sbom, with_docker
from hanse.installation.distribution.images.archive import Image
from hanse.installation.distribution.images.layers import ImagesMissing
from hanse.installation.distribution.images.targets import (
    DEFAULT,
    ENVIRONMENT,
    TARGETS,
    USER,
    WITH_SKLEARN,
    WITH_TORCH,
    WITH_TRANSFORMERS,
    Layer,
    Target,
    reference,
)

__all__ = [
    "DEFAULT",
    "TARGETS",
    "WITH_SKLEARN",
    "WITH_TORCH",
    "WITH_TRANSFORMERS",
    "Built",
    "ImagesMissing",
    "build",
    "document",
    "ready",
    "together",
]

LOCK = "images"


@dataclass(frozen=True, slots=True)
class Built:
    """One image. Its layers are in the cache."""

    target: str
    name: str
    """The name for pods: `localhost/hanse/client:VERSION`."""
    digest: str
    sbom: Path
    image: Image

    @property
    def size_bytes(self) -> int:
        return sum(layer.size for layer in self.image.layers)


def ready(
    targets: Iterable[str],
    on_progress: cache.Progress,
    *,
    models: Sequence[Path] = (),
    variables: Mapping[str, str] = os.environ,
) -> tuple[Path, dict[str, str]]:
    """Build these images, with Docker wherever it can build them. Return one archive with all, and
    their names by target.

    models: see `build`.

    Raises: ImagesMissing with a sentence; ValueError for a target that there is not.
    """
    root = cache.directory(variables) / "images"
    names = {name: reference(_target(name), VERSION) for name in targets}
    if with_docker.is_available():
        try:
            with cache.locked(root, LOCK, on_progress):
                return with_docker.archive(names, root, on_progress, models), names
        except ImagesMissing as error:  # as without BuildKit, or without a way to the base image's registry
            if layers.without_packages(root):
                raise
            on_progress(f"{error}; building from this machine's packages instead")
    return together(build(names, on_progress, models=models, variables=variables)), names


def build(
    targets: Iterable[str],
    on_progress: cache.Progress,
    *,
    refresh: bool = False,
    models: Sequence[Path] = (),
    variables: Mapping[str, str] = os.environ,
) -> list[Built]:
    """Build these images, or take them from the cache if nothing has changed.

    models: directories of pretrained models in a Hugging Face cache, for the images with transformers.

    Raises: ImagesMissing with a sentence; ValueError for an unknown target.
    """
    chosen_targets = [_target(name) for name in dict.fromkeys(targets)]
    root = cache.directory(variables) / "images"
    with cache.locked(root, LOCK, on_progress):
        cache.remove_partial(root)
        maker = layers.Builder(root, on_progress, refresh=refresh, models=models)
        return [_build(target, maker, root) for target in chosen_targets]


def together(built: Sequence[Built]) -> Path:
    """Return an archive with these images, which contains shared layers once. It is written only if it does
    not exist.
    """
    root = built[0].sbom.parent
    built = sorted(built, key=lambda image: image.target)
    names = "+".join(image.target for image in built)
    digests = hashlib.sha256("".join(image.digest for image in built).encode()).hexdigest()
    path = root / f"{names}.{digests[:16]}.tar"
    # This is the lock of the builders, which delete incomplete files.
    with cache.locked(root, LOCK, lambda _: None):
        if not path.exists():
            # Free space first: an archive has half a gigabyte, with torch three, and each change creates a
            # new one.
            archives_to_keep = (
                0
                if any(Layer.TORCH in TARGETS[image.target].layers for image in built)
                else layers.KEPT_ARCHIVES
            )
            layers.keep_newest(root, f"{names}.*.tar", archives_to_keep)
            with cache.new_file(path) as partial:
                archive.write([image.image for image in built], partial)
    path.touch()
    return path


def document(built: Sequence[Built], archive: Path) -> dict[str, Any]:
    described = [
        {
            "target": image.target,
            "name": image.name,
            "digest": image.digest,
            "sizeBytes": image.size_bytes,
            "sbom": str(image.sbom),
        }
        for image in built
    ]
    return {"archive": str(archive), "images": described}


def _target(name: str) -> Target:
    if name not in TARGETS:
        raise ValueError(f"There is no image {name}; choose among {', '.join(TARGETS)}.")
    return TARGETS[name]


def _build(target: Target, maker: layers.Builder, root: Path) -> Built:
    built_layers = [
        maker.make(layer) for layer in target.layers if layer is not Layer.MODELS or maker.has_models
    ]
    image = Image(
        reference=reference(target, VERSION),
        layers=tuple(layer.file for layer in built_layers),
        architecture=processors.architecture(),
        entrypoint=target.entrypoint,
        environment={**ENVIRONMENT, **target.environment},
        user=f"{USER}:{USER}",
        labels={
            "org.opencontainers.image.title": target.title,
            "org.opencontainers.image.version": VERSION,
            "org.opencontainers.image.licenses": "Apache-2.0",
        },
    )
    digest = archive.digest(archive.manifest(image))
    listed = root / f"{target.name}.{digest[7:23]}.spdx.json"
    components = [component for layer in built_layers for component in layer.components]
    document = sbom.document(
        image.reference, digest, components, max(layer.created for layer in built_layers)
    )
    with cache.new_file(listed) as partial:
        partial.write_text(json.dumps(document, indent=1))
    layers.keep_newest(root, f"{target.name}.*.spdx.json", layers.KEPT)
    return Built(target.name, image.reference, digest, listed, image)
