"""Which URLs are valid for a model store: any storage that fsspec supports, without credentials in the URL.

The resource's rules (training.py) and the check before a store is opened use the same table.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

PATTERN: Final = r"^[a-z][a-z0-9+.-]*://.+$"
WORDS: Final = "a URL such as pvc://models, s3://BUCKET/PREFIX or sftp://HOST/DIRECTORY"

NO_STORES: Final = (
    # wrappers of other stores
    "asyncwrapper", "blockcache", "cached", "dir", "filecache", "generic", "libarchive", "reference",
    "simplecache", "tar", "zip",
    # lost when the process ends
    "asynclocal", "dask", "local", "memory", "pyscript",
    # read-only
    "data", "dvc", "gist", "git", "github", "http", "https",
)  # fmt: skip
"""Schemes that fsspec supports but that cannot store a model."""


class Refusal(NamedTuple):
    """The message for a URL that matches `pattern` and not `unless`. Both have the same meaning in CEL and in
    Python.
    """

    pattern: str
    why: str
    unless: str = ""


REFUSALS: Final = (
    Refusal("::", "URLs that are chained with :: are refused; name the one place where models are stored"),
    Refusal(
        f"^({'|'.join(NO_STORES)})://",
        "a cache, an archive, memory, a code host or the web keeps no models; name a store such as "
        "pvc://CLAIM or s3://BUCKET/PREFIX",
        unless="::",
    ),
    Refusal(
        "^[^/]*//[^/]*@|[?]",
        "a user, a password or a query in the URL is seen by all who may read it; put what opens the store "
        "into a Secret, and its name into spec.model.credentials",
        unless="^abfss?://[^/:@?]+@[^/:@?]+(/[^?]*)?$",  # the container is before the @
    ),
)


def refusal(url: str) -> str:
    """Return why this URL cannot be a store's, with the next step; empty if it can."""
    for pattern, why, unless in REFUSALS:
        if re.search(pattern, url) and not (unless and re.search(unless, url)):
            return why
    return ""


def rule(refused: Refusal, field: str = "store") -> str:
    """Return the same check as CEL, for an object that may have the URL in this field."""
    alone = f"!has(self.{field}) || !self.{field}.matches('{refused.pattern}')"
    return f"{alone} || self.{field}.matches('{refused.unless}')" if refused.unless else alone


def bare(url: str) -> str:
    """Return the URL without credentials, for messages."""
    return re.sub(r"^([^/]*//)[^/]*@", r"\1", url.partition("?")[0])
