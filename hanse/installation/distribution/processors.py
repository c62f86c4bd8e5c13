"""Names this machine's architecture as images and official releases do."""

from __future__ import annotations

import platform

_ARCHITECTURES = {"x86_64": "amd64", "amd64": "amd64", "aarch64": "arm64", "arm64": "arm64"}


class Unsupported(Exception):
    """Nothing can be built for this machine. The text is a sentence."""


def architecture() -> str:
    """Return `amd64` or `arm64`, or raise Unsupported."""
    name = _ARCHITECTURES.get(platform.machine())
    if name is None or platform.system() != "Linux":
        raise Unsupported(
            f"The lab's programs run on Linux on x86-64 or arm64, and this is {platform.system()} on "
            f"{platform.machine()}."
        )
    return name
