"""The version of Hanse that this process runs."""

VERSION = "0.14.0"
"""The only place to change. Wheel and images read it; `make generate` writes it into manifests and charts."""


def version() -> str:
    return VERSION
