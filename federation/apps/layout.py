"""The names on which a pod's manifest and the programs in it agree, for an app's packages. Pure."""

from __future__ import annotations

import pathlib

ENVIRONMENT_VARIABLE = "HANSE_APP_ENVIRONMENT"

ON_MODELS_CLAIM = ".packages"
"""The directory of a `package_store` on a hub's claim for models."""

ENVIRONMENTS = "environments"
"""The directory of the environments in a store."""

LASTING_USER = "kserve-"
"""The pins of users with this prefix stay, because Hanse does not follow what KServe runs."""

# An image of an older release writes nothing, and `Image.read` has the sentence for that.
_PROBE = """
import sys
try:
    from federation.apps.image_probe import Image
except ImportError:
    sys.exit()
Image.here().write(sys.argv[1])
"""


def user_of(service: str) -> str:
    """Return the name under which a ModelService pins its environments in a store."""
    return f"service-{service}"


def probe_command(file: pathlib.PurePath) -> tuple[str, ...]:
    """Return the command with which an image describes itself: see `image_probe`."""
    return ("python3", "-P", "-c", _PROBE, str(file))
