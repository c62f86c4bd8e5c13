"""Names of container images. An image has several names, and a policy must apply to all of them.

A node reads `python:3.13` as `docker.io/library/python:3.13`.
"""

from __future__ import annotations

from federation.api.text import globs

_DEFAULT_HOST = "docker.io"
_OFFICIAL = "library/"


def matches(pattern: str, image: str) -> bool:
    """Whether the glob matches one of the image's names (see `globs.matches`)."""
    return any(globs.matches(pattern, name) for name in names(image))


def names(image: str) -> frozenset[str]:
    """Return all names under which a node finds this image, including the given one.

    A client that is a process has no image. Its only name is the empty string.
    """
    if not image:
        return frozenset({image})
    full = full_name(image)
    path = full.removeprefix(f"{_DEFAULT_HOST}/")
    shorter = [
        host + repository
        for host in ("", f"{_DEFAULT_HOST}/", f"index.{_DEFAULT_HOST}/")
        for repository in (path, path.removeprefix(_OFFICIAL))
    ]
    return frozenset({image, full, *(name for name in shorter if full_name(name) == full)})


def tag_of(image: str) -> str:
    """Return the image's tag; empty if it has none. A registry's port is no tag."""
    return image.partition("@")[0].rpartition("/")[2].partition(":")[2]


def full_name(image: str) -> str:
    """Return the image's name with its registry and full path.

    Source: `splitDockerDomain` of github.com/distribution/reference, which container runtimes use.
    """
    host, slash, path = image.partition("/")
    if not slash or (host != "localhost" and host == host.lower() and not set(host) & set(".:")):
        host, path = _DEFAULT_HOST, image
    if "." in host:  # a DNS name, which is case-insensitive
        host = host.lower().removesuffix(":443")
    if host == f"index.{_DEFAULT_HOST}":
        host = _DEFAULT_HOST
    if host == _DEFAULT_HOST and "/" not in path:
        path = _OFFICIAL + path
    return f"{host}/{path}"
