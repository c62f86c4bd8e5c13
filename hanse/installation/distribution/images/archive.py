"""Writes images to one archive that both containerd and Docker can import.

The archive is an OCI image layout that also contains Docker's manifest.json. Layers that images share are
stored once. Nothing depends on the time, so the same content always has the same digests.
"""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import shutil
import stat
import tarfile
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from hanse.installation.distribution import processors

EPOCH = "1970-01-01T00:00:00Z"
_OCI = "application/vnd.oci.image"
_COPY_BYTES = 1 << 22


@dataclass(frozen=True, slots=True)
class LayerFile:
    """A layer: a tar file and its SHA-256."""

    path: Path
    digest: str
    size: int
    comment: str
    unpacked_digest: str = ""
    """The SHA-256 before compression with gzip; empty if the file is not compressed."""


@dataclass(frozen=True, slots=True)
class Image:
    """An image without the content of its layers."""

    reference: str
    layers: tuple[LayerFile, ...]
    architecture: str
    entrypoint: Sequence[str]
    environment: Mapping[str, str]
    user: str
    labels: Mapping[str, str]


def config(image: Image) -> bytes:
    return _json(
        {
            "architecture": image.architecture,
            "os": "linux",
            "created": EPOCH,
            "config": {
                "User": image.user,
                "Env": [f"{name}={value}" for name, value in image.environment.items()],
                "Entrypoint": list(image.entrypoint),
                "WorkingDir": "/",
                "Labels": dict(image.labels),
            },
            "rootfs": {
                "type": "layers",
                "diff_ids": [layer.unpacked_digest or layer.digest for layer in image.layers],
            },
            "history": [
                {"created": EPOCH, "created_by": "hanse lab images", "comment": layer.comment}
                for layer in image.layers
            ],
        }
    )


def manifest(image: Image) -> bytes:
    """Return the image's manifest. Its digest identifies the image."""
    described = config(image)
    return _json(
        {
            "schemaVersion": 2,
            "mediaType": f"{_OCI}.manifest.v1+json",
            "config": _descriptor(f"{_OCI}.config.v1+json", described),
            "layers": [
                {
                    "mediaType": f"{_OCI}.layer.v1.tar{'+gzip' if layer.unpacked_digest else ''}",
                    "digest": layer.digest,
                    "size": layer.size,
                }
                for layer in image.layers
            ],
        }
    )


def digest(content: bytes) -> str:
    """Return the SHA-256 in OCI's format."""
    return "sha256:" + hashlib.sha256(content).hexdigest()


def compressed(layer: LayerFile, directory: Path) -> LayerFile:
    """Write a layer into a directory as registries store it."""
    path = directory / layer.digest.removeprefix("sha256:")
    with layer.path.open("rb") as source, gzip.GzipFile(path, "wb", compresslevel=4, mtime=0) as target:
        shutil.copyfileobj(source, target, _COPY_BYTES)
    return LayerFile(path, file_digest(path), path.stat().st_size, layer.comment, layer.digest)


def write(images: Sequence[Image], path: Path) -> None:
    blobs: dict[str, bytes | Path] = {}
    index, docker = [], []
    for image in images:
        described, listed = config(image), manifest(image)
        blobs[digest(described)] = described
        blobs[digest(listed)] = listed
        blobs.update({layer.digest: layer.path for layer in image.layers})
        index.append(
            {
                **_descriptor(f"{_OCI}.manifest.v1+json", listed),
                "annotations": {
                    "io.containerd.image.name": image.reference,
                    "org.opencontainers.image.ref.name": image.reference.rpartition(":")[2],
                },
                "platform": {"architecture": image.architecture, "os": "linux"},
            }
        )
        docker.append(
            {
                "Config": _blob(digest(described)),
                "RepoTags": [image.reference],
                "Layers": [_blob(layer.digest) for layer in image.layers],
            }
        )
    with tarfile.TarFile(path, "w", format=tarfile.PAX_FORMAT, copybufsize=_COPY_BYTES) as tar:
        add(tar, "oci-layout", _json({"imageLayoutVersion": "1.0.0"}))
        for name in sorted(blobs):
            content = blobs[name]
            if isinstance(content, bytes):
                add(tar, _blob(name), content)
            else:
                with content.open("rb") as file:
                    member = _member(_blob(name), content.stat().st_size)
                    tar.addfile(member, file)
        media = f"{_OCI}.index.v1+json"
        add(tar, "index.json", _json({"schemaVersion": 2, "mediaType": media, "manifests": index}))
        add(tar, "manifest.json", _json(docker))


def of_program(reference: str, program: bytes, entrypoint: Sequence[str], links: Sequence[str] = ()) -> bytes:
    """Return an archive with an image of one static program.

    entrypoint: starts with the program's path. links: further names of the program, in its directory.
    """
    path = Path(entrypoint[0]).relative_to("/")
    with tempfile.TemporaryDirectory() as scratch:
        layer, archive = Path(scratch, "layer.tar"), Path(scratch, "image.tar")
        with tarfile.open(layer, "w") as tar:
            tar.addfile(_directory(str(path.parent)))
            tar.addfile(_member(str(path), len(program), 0o755), io.BytesIO(program))
            for name in links:
                link = _member(str(path.with_name(name)), 0, 0o777)
                link.type, link.linkname = tarfile.SYMTYPE, path.name
                tar.addfile(link)
        layers = (LayerFile(layer, file_digest(layer), layer.stat().st_size, path.name),)
        image = Image(
            reference, layers, processors.architecture(), entrypoint, {"PATH": "/bin"}, user="", labels={}
        )
        write([image], archive)
        return archive.read_bytes()


def add(tar: tarfile.TarFile, name: str, content: bytes) -> None:
    """Add a file that belongs to root and has no date."""
    tar.addfile(_member(name, len(content), 0o644), io.BytesIO(content))


def pack(root: Path, path: Path, prefix: str = "") -> None:
    """Write the files under `root` as a layer. They belong to root, have no dates, and are sorted by name.

    `prefix` is the path of `root` in the image.
    """
    parents = [Path(prefix), *Path(prefix).parents][:-1] if prefix else []
    with tarfile.open(path, "w", format=tarfile.PAX_FORMAT) as tar:
        for directory in reversed(parents):
            tar.addfile(_directory(str(directory)))
        for member_path in sorted(root.rglob("*")):
            member = tar.gettarinfo(member_path, arcname=str(Path(prefix) / member_path.relative_to(root)))
            if not (member.isreg() or member.isdir() or member.issym() or member.islnk()):
                continue
            member.mtime, member.mode = 0, _normalise_mode(member)
            member.uid = member.gid = 0
            member.uname = member.gname = ""
            if member.isreg():
                with member_path.open("rb") as file:
                    tar.addfile(member, file)
            else:
                tar.addfile(member)


def _normalise_mode(member: tarfile.TarInfo) -> int:
    """Return a mode that does not depend on the umask. Pods do not run as root, and must read each file."""
    if member.issym():
        return 0o777
    if member.isdir():
        return 0o1777 if member.mode & stat.S_ISVTX else 0o755
    return 0o755 if member.mode & stat.S_IXUSR else 0o644


def file_digest(path: Path) -> str:
    """Return the SHA-256 of a file in OCI's format."""
    with path.open("rb") as file:
        return "sha256:" + hashlib.file_digest(file, "sha256").hexdigest()


def _directory(name: str) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    member.type, member.mode = tarfile.DIRTYPE, 0o755
    return member


def _member(name: str, size: int, mode: int = 0o644) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    member.size, member.mode = size, mode
    return member


def _blob(name: str) -> str:
    return "blobs/" + name.replace(":", "/")


def _descriptor(media: str, content: bytes) -> dict[str, Any]:
    return {"mediaType": media, "digest": digest(content), "size": len(content)}


def _json(value: Any) -> bytes:
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()
