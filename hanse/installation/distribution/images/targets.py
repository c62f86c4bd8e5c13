"""Describes each image: its layers, its layout, its user and its entrypoint. Pure data.

Images are built by manifests/images/Dockerfile with Docker, and by `build` without it. A test compares both
with this module.

Each layer of Python packages depends only on its lock file and the base image, so that edges do not pull it
again. The layers that adapt the base system are not reproducible, and some runtimes pull every layer above
one that has changed.

The agent's image has only what the agent and the gate import, and the gate shares it because a new name would
break owners' mirrors. Images in which apps run keep all of Hanse's packages, because approved apps may import
them.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field

USER = 65532
"""A user id that common systems do not use. Kubernetes needs a number to check that it is not root."""
HOME = "/tmp"  # noqa: S108  (the only writable directory in a pod with a read-only root file system)
REGISTRY = "localhost/hanse"


class Layer(enum.StrEnum):
    """The layers of the images, from bottom to top."""

    BASE = "base"  # Python and the libraries that it needs, from Debian packages
    EDGE_PACKAGES = "edge-packages"  # requirements/edge.txt
    DEPENDENCIES = "dependencies"  # the additional packages of requirements/runtime.txt
    STORES = "stores"  # the additional packages of requirements/s3.txt
    PARQUET = "parquet"  # pyarrow, which divides private Parquet files
    TRACKER = "tracker"  # the additional packages of requirements/tracker.txt
    ENVOY = "envoy"
    SKLEARN = "sklearn"  # the additional packages of requirements/sklearn.txt
    TORCH = "torch"  # the additional packages of requirements/image-torch.txt
    TRANSFORMERS = "transformers"  # the additional packages of requirements/image-transformers.txt
    MODELS = "models"  # pretrained models of this machine's user, only for simulations
    # Hanse itself changes most often, and is therefore last.
    EDGE_SOURCE = "edge-source"  # edge_agent and federation
    SOURCE = "source"  # coordinator and hanse


ENVIRONMENT: Mapping[str, str] = {
    "PATH": "/usr/local/bin:/usr/bin:/bin",
    "HOME": HOME,
    "LANG": "C.UTF-8",
    "SSL_CERT_FILE": "/etc/ssl/certs/ca-certificates.crt",
    "PYTHONUNBUFFERED": "1",  # otherwise the last output of a pod may stay in a buffer
    "PYTHONDONTWRITEBYTECODE": "1",
    "FLWR_TELEMETRY_ENABLED": "0",
}
PROGRAMS = "/usr/local/bin"
"""It has python, python3 and uv. Except in `edge-agent`, it also has hanse."""
MODELS = "/usr/share/huggingface/hub"
"""Where Hugging Face's libraries look for pretrained models. Images derived from these add them there."""


@dataclass(frozen=True, slots=True)
class Target:
    name: str
    layers: tuple[Layer, ...]
    entrypoint: tuple[str, ...]
    title: str
    environment: Mapping[str, str] = field(default_factory=dict)
    """Variables in addition to ENVIRONMENT."""

    @property
    def runs_at_edges(self) -> bool:
        return self.entrypoint[-1].startswith("edge_agent")


_GPU = {"LD_LIBRARY_PATH": "/usr/local/nvidia/lib64"}
"""GKE mounts a GPU's driver there. Only clients have it: a confidential aggregator's policy refuses it."""
_COMMON = (Layer.BASE, Layer.EDGE_PACKAGES, Layer.DEPENDENCIES)
_HUB = (*_COMMON, Layer.STORES, Layer.TRACKER)
"""Each of these images can be the hub's default aggregator image, in which the tracker runs too."""
_HANSE = (Layer.EDGE_SOURCE, Layer.SOURCE)
"""Apps may import each of Hanse's packages, so all images in which apps run have them."""
_TRANSFORMERS = (Layer.TORCH, Layer.TRANSFORMERS, Layer.MODELS)

TARGETS: Mapping[str, Target] = {
    target.name: target
    for target in (
        Target(
            "coordinator",
            (*_HUB, Layer.ENVOY, *_HANSE),
            ("python3", "-P", "-m", "coordinator"),
            "Hanse's coordinator, its aggregators and its door",
        ),
        Target(
            "edge-agent",
            (Layer.BASE, Layer.EDGE_PACKAGES, Layer.STORES, Layer.PARQUET, Layer.EDGE_SOURCE),
            ("python3", "-P", "-m", "edge_agent"),
            "Hanse's agent on an edge cluster",
        ),
        Target(
            "client",
            (*_COMMON, *_HANSE),
            ("python3", "-P", "-m", "edge_agent.client"),
            "Runs one client of a federated training",
            _GPU,
        ),
        Target(
            "client-sklearn",
            (*_COMMON, Layer.SKLEARN, *_HANSE),
            ("python3", "-P", "-m", "edge_agent.client"),
            "Runs one client of a federated training, with scikit-learn and pandas",
            _GPU,
        ),
        Target(
            "aggregator-sklearn",
            (*_HUB, Layer.SKLEARN, *_HANSE),
            ("python3", "-P", "-m", "coordinator.aggregator"),
            "Runs the aggregator of one federated training, with scikit-learn and pandas",
        ),
        Target(
            "client-torch",
            (*_COMMON, Layer.TORCH, *_HANSE),
            ("python3", "-P", "-m", "edge_agent.client"),
            "Runs one client of a federated training, with PyTorch",
            _GPU,
        ),
        Target(
            "aggregator-torch",
            (*_HUB, Layer.TORCH, *_HANSE),
            ("python3", "-P", "-m", "coordinator.aggregator"),
            "Runs the aggregator of one federated training, with PyTorch",
        ),
        Target(
            "client-transformers",
            (*_COMMON, *_TRANSFORMERS, *_HANSE),
            ("python3", "-P", "-m", "edge_agent.client"),
            "Runs one client of a federated training, with PyTorch, transformers and peft",
            {**_GPU, "HF_HUB_CACHE": MODELS},
        ),
        Target(
            "aggregator-transformers",
            (*_HUB, *_TRANSFORMERS, *_HANSE),
            ("python3", "-P", "-m", "coordinator.aggregator"),
            "Runs the aggregator of one federated training, with PyTorch, transformers and peft",
            {"HF_HUB_CACHE": MODELS},
        ),
    )
}

DEFAULT = ("coordinator", "edge-agent", "client")
"""The targets that `build` makes by default. Only some trainings need the others."""

WITH_TRANSFORMERS = ("client-transformers", "aggregator-transformers")
WITH_TORCH = ("client-torch", "aggregator-torch")
WITH_SKLEARN = ("client-sklearn", "aggregator-sklearn")
"""The images for client and aggregator of an app that needs more packages."""


def site_packages(python: str) -> str:
    """Return the directory of all Python packages. python: as `3.11`."""
    return f"/usr/local/lib/python{python}/site-packages"


def reference(target: Target, version: str) -> str:
    """Return the image's name with its tag, as pods use it in a lab."""
    return f"{REGISTRY}/{target.name}:{version}"
