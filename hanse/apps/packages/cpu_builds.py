"""Finds what a machine without a GPU takes in place of an app's packages, and says what remains.

    torch, torchvision, torchaudio    the builds `VERSION+cpu`, if an index has all that the app needs
    xgboost                           xgboost-cpu; if no index has it, xgboost without NCCL
    jax, tensorflow                   the same wheel, without the libraries and plugins for CUDA

torch from PyPI does not import without its libraries for CUDA, except triton.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence

from federation.api import sentences
from federation.apps import contents
from federation.apps import lock as locks
from hanse.apps.packages import needs, resolver, stock_images

PYTORCH_INDEX = "https://download.pytorch.org/whl/cpu"

_FOR_GPUS = ("nvidia-", "cuda-", "triton", "pytorch-triton", "jax-cuda")
TORCH = ("torch", "torchvision", "torchaudio")
_IMPORT_WITHOUT = ("xgboost", "jax", "tensorflow", "triton", "pytorch-triton")
"""They import without the libraries for GPUs, or only a GPU makes torch import them."""


def may_change(package: str) -> bool:
    """Whether `replace` may remove this package, or take another build of it."""
    return package.startswith((*_FOR_GPUS, "xgboost")) or package in TORCH


def replace(source: resolver.Resolver, machine: str, wheels: list[resolver.Wheel]) -> list[resolver.Wheel]:
    """Return the wheels for a machine without a GPU. Raises: Failed."""
    versions = {wheel.package: wheel.version for wheel in wheels}
    if not any(name.startswith(_FOR_GPUS) for name in versions):
        return wheels
    torch = [f"{name}=={versions[name].partition('+')[0]}+cpu" for name in TORCH if name in versions]
    is_public = "xgboost" in versions and "xgboost" not in source.uv.get("sources", ())
    xgboost = [f"xgboost-cpu=={versions['xgboost']}"] if is_public else []
    builds: dict[str, resolver.Wheel] = {}
    for family in filter(None, (torch, xgboost)):
        with contextlib.suppress(resolver.Unresolvable):
            for wheel in source.for_image(machine, source.find(machine, family)):
                builds[wheel.package.removesuffix("-cpu")] = wheel
    # A library stays if the app names it, or if another package needs it.
    named = {needed.name for needed in source.needs.requirements if needed.name.startswith(_FOR_GPUS)}
    without = {*builds, *_IMPORT_WITHOUT} - named
    needed = {wheel.package for wheel in source.resolve(machine, pinned=versions.items(), without=without)}
    remaining = (
        wheel for wheel in wheels if wheel.package in needed or not wheel.package.startswith(_FOR_GPUS)
    )
    return list(dict.fromkeys(builds.get(wheel.package, wheel) for wheel in remaining))


def advice(lock: locks.Lock, app_needs: needs.Needs) -> str:
    """Return what an edge without a GPU gets in vain, and how to avoid that; empty if it gets nothing."""
    target = contents.Target.of_image(lock.machines[0], lock.python)
    packages = contents.choose(lock, target, stock_images.packages()).packages
    libraries = [package for package in packages if package.name.startswith(_FOR_GPUS)]
    if not libraries:
        return ""
    size = sentences.size(sum(package.wheels[0].size for package in libraries))
    cost = f"an edge without a GPU also gets {size} that serve only GPUs"
    if not (torch := _with_cuda(packages)):
        names = sentences.listed([package.name for package in libraries], 3)
        return f"{cost} ({names}); in pyproject.toml, depend on a build for CPUs if the package has one"
    if app_needs.cpu_index:
        return (
            f"{cost}, because the {needs.CPU_INDEX} in pyproject.toml lacks one of {sentences.listed(torch)}"
        )
    return (
        f"{cost}. With these lines in pyproject.toml, it takes PyTorch's build for CPUs; edges with a GPU "
        f'and Macs keep theirs:\n    [tool.hanse]\n    {needs.CPU_INDEX} = "{PYTORCH_INDEX}"'
    )


def _with_cuda(packages: Sequence[locks.Package]) -> list[str]:
    """Return the builds for CPUs that the lock lacks."""
    family = [package for package in packages if package.name in TORCH]
    return [f"{p.name} {p.version.partition('+')[0]}+cpu" for p in family if not p.version.endswith("+cpu")]
