"""What the agent tells the pod that builds an environment, and what the pod answers.

The pod writes its progress to its log, with `fetch_progress`. Its termination message has the reason BUILT,
or a ClusterReason with a sentence. BUILT has the environment's key, and then the keys of
`BuildRequest.last_uses` that the store still has, separated by spaces.
"""

from __future__ import annotations

import pathlib

import pydantic

from federation.api.fields import package_indexes
from federation.wire.bandwidth import throttling

BUILT = "Built"

TRY_AGAIN = 75
"""The exit code after a failure that may pass: a lost link, a missing blob or a full disk."""


class BuildRequest(pydantic.BaseModel):
    """Tells the pod which environment to build.

    lock: the app's pylock.toml. image: the file that `image_probe` has written.
    needed, limit_bytes: see `Store.shrink`.
    last_uses: when environments were last used without such a pod, by key, in Unix seconds.
    address, server_name: of the training's aggregator. proxy: the HTTP proxy to it, with its login.
    throttle: the edge's bandwidth limit. It applies to the hub, and not to mirrors.
    is_complete: the environment also gets the packages that the image has. That of a model must still be
        right after the edge's image has changed.
    has_gpu: the client asks for a GPU.
    mirrors, mirror_secrets: see `index_downloads.Indexes`. falls_back: the hub gives what they do not.
    hub_wheels: see `decision.Allowed`.
    """

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    store: pathlib.Path
    lock: pathlib.Path
    image: pathlib.Path
    needed: tuple[str, ...] = ()
    last_uses: dict[str, float] = {}
    limit_bytes: int
    credentials: pathlib.Path
    address: str
    server_name: str
    proxy: str = pydantic.Field(default="", repr=False)
    throttle: throttling.Throttle = throttling.UNLIMITED
    is_complete: bool = False
    has_gpu: bool = False
    mirrors: package_indexes.Indexes = ()
    mirror_secrets: pathlib.Path = pathlib.Path()
    falls_back: bool = False
    hub_wheels: tuple[str, ...] | None = None
    termination_log: pathlib.Path

    @property
    def mirror_urls(self) -> str:
        return " ".join(mirror.url for mirror in self.mirrors)

    def hub_may_give(self, sha256: str) -> bool:
        """Whether a wheel with this hash is installed although no mirror has given it."""
        is_allowed = self.hub_wheels is None or f"sha256:{sha256}" in self.hub_wheels
        return is_allowed and (self.falls_back or not self.mirrors)
