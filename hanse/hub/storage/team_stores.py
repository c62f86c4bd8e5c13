"""Finds the model stores of a namespace, lists what they have, and deletes from them.

A store outlives the trainings that wrote to it. Its URL is known from the hub's settings, from existing
trainings, and from the records of trainings that the hub has deleted. Users name any other.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import inspect
import json
from collections.abc import Mapping, Sequence
from typing import Any

from coordinator.models import model_store
from coordinator.models.training_view import KIND, Training
from coordinator.operator.planning import prerequisites
from coordinator.operator.storage import finished_records
from federation.api import meta
from federation.api import training as training_api
from federation.api.fields import model_urls
from federation.kube import containers, errors
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.hub import hub_settings
from hanse.hub.storage import downloads, in_reader

MAXIMUM_LISTING_BYTES = 32 * 2**20
"""That is about 300,000 models."""


@dataclasses.dataclass(frozen=True)
class Store:
    """A model store, as in spec.model. secret: the name of the Secret with its credentials."""

    url: str
    endpoint: str = ""
    secret: str = ""

    @classmethod
    def of_spec(cls, model: Mapping[str, Any], default_url: str) -> Store:
        url = str(model.get("store") or default_url).rstrip("/")
        if url.startswith("pvc://"):
            return cls(url)
        return cls(url, model.get("endpoint") or "", (model.get("credentials") or {}).get("secretName") or "")

    def as_spec(self) -> dict[str, Any]:
        fields = {"store": self.url, "endpoint": self.endpoint}
        credentials = {"credentials": {"secretName": self.secret}} if self.secret else {}
        return {name: value for name, value in fields.items() if value} | credentials


@dataclasses.dataclass(frozen=True)
class Team:
    """A namespace, and how to reach its models. store: the one that the user has named."""

    namespace: str
    hub_namespace: str = kube_api.HUB_NAMESPACE
    store: Store | None = None


@dataclasses.dataclass(frozen=True)
class Version:
    """One stored model. training: the name of the training that made it. stored_at: Unix seconds."""

    store: Store
    namespace: str
    training: str
    version: str
    size_bytes: int
    stored_at: float

    @property
    def uri(self) -> str:
        return f"{model_store.training_url(self.store.url, self.namespace, self.training)}/{self.version}"


@dataclasses.dataclass(frozen=True)
class Content:
    """What a store has for one namespace. Only a claim has journals, by uid with their bytes, and a size."""

    store: Store
    versions: Sequence[Version]
    journals: Mapping[str, int] = dataclasses.field(default_factory=dict)
    free_bytes: int | None = None
    total_bytes: int | None = None


def named_store(url: str, endpoint: str, secret: str) -> Store | None:
    """Return the store of the options --store, --endpoint and --secret. Raises: Refused."""
    if not url:
        if endpoint or secret:
            raise Refused("--endpoint and --secret are for a store that --store names")
        return None
    if refusal := model_urls.refusal(url):
        raise Refused(f"--store: {refusal}")
    if "://" not in url:
        raise Refused(f"--store {url}: want a URL, such as pvc://CLAIM or s3://BUCKET/PREFIX")
    return Store(url.rstrip("/"), endpoint, secret)


async def record_of(session: Session, namespace: str, name: str) -> Training | None:
    """Return a completed training as the hub has recorded it. The record stays after the training's TTL."""
    record = await kube_api.absent_is_none(session.api.get(*finished_records.key_of(namespace, name)))
    resource = None if record is None else finished_records.training_in(record, name)
    return None if resource is None else Training(resource)


async def _recorded(session: Session, namespace: str) -> list[Training]:
    labels = "app.kubernetes.io/managed-by=hanse,app.kubernetes.io/component=record"
    records = (await session.api.list("ConfigMap", namespace, labels=labels)).items
    return [Training(resource) for resource in map(finished_records.training_in, records) if resource]


async def stores_of(session: Session, team: Team, training_name: str = "") -> list[Store]:
    """Return the stores that may have the team's models, or those of one training."""
    if team.store is not None:
        return [team.store]
    settings: Mapping[str, Any] = {}
    with contextlib.suppress(Refused, errors.Forbidden):  # the defaults then count
        settings = await hub_settings.read(session.api, team.hub_namespace)
    claim_url = f"pvc://{hub_settings.kubernetes_setting(settings, 'models_claim')}"
    default_url = str(settings.get("model_store") or claim_url)
    trainings = [Training(resource) for resource in (await session.api.list(KIND, team.namespace)).items]
    named = [training for training in trainings if training.name == training_name]
    if training_name and (recorded := await record_of(session, team.namespace, training_name)):
        named.append(recorded)
    trainings = named or [*trainings, *await _recorded(session, team.namespace)]
    candidates = [] if named else [Store(claim_url), Store(default_url.rstrip("/"))]
    candidates += [
        Store.of_spec(training.stored_spec.get("model") or {}, default_url) for training in trainings
    ]
    by_place = {(store.url, store.endpoint): store for store in sorted(candidates, key=lambda s: s.secret)}
    return [store for _, store in sorted(by_place.items()) if await _exists(session, team.namespace, store)]


async def _exists(session: Session, namespace: str, store: Store) -> bool:
    if (claim := downloads.claim_of(store.url)) is None:
        return True
    existing_claim = await kube_api.absent_is_none(
        session.api.get("PersistentVolumeClaim", claim[0], namespace)
    )
    return existing_claim is not None


async def contents(session: Session, team: Team, training_name: str = "") -> list[Content]:
    """Return what the stores have. Raises: Refused, Failed."""
    return [await content_of(session, team, store) for store in await stores_of(session, team, training_name)]


async def content_of(session: Session, team: Team, store: Store) -> Content:
    if (claim := _claim_of(store)) is None:
        key, source = await downloads.key_of(session.api, team.namespace, store.as_spec())
        with downloads.explained(source):
            entries = await asyncio.to_thread(model_store.list_models, f"{store.url}/{team.namespace}", key)
        return Content(store, _versions(store, team.namespace, entries))
    if not await _exists(session, team.namespace, store):
        raise Refused(f"there is no PVC {claim[0]} in namespace {team.namespace}; correct --store")
    listing = await _ask(session, team, claim[0], "list", f"{claim[1]}/{team.namespace}")
    versions = _versions(store, team.namespace, listing["models"])
    return Content(store, versions, listing["journals"], listing["freeBytes"], listing["totalBytes"])


def _claim_of(store: Store) -> tuple[str, str] | None:
    """Like `downloads.claim_of`, for a URL that users have typed. Raises: Refused."""
    if store.url.startswith(("pvc://", "file://")):
        output: dict[str, Any] = {"model": training_api.ModelOutput.model_construct(store=store.url)}
        try:
            prerequisites.model_store(training_api.FederatedTrainingSpec.model_construct(**output), "")
        except prerequisites.UnusableStoreError as error:
            raise Refused(str(error)) from error
    return downloads.claim_of(store.url)


def _versions(store: Store, namespace: str, entries: Sequence[Mapping[str, Any]]) -> list[Version]:
    """Return the models, oldest first. Apps can write to a store, so other names are left out."""
    versions = [
        Version(store, namespace, entry["training"], entry["version"], entry["bytes"], entry["storedAt"])
        for entry in entries
        if meta.is_dns_label(entry["training"])
    ]
    return sorted(versions, key=lambda model: (model.training, model.stored_at, _numbers(model.version)))


def _numbers(version: str) -> list[int]:
    return [int(part) for part in version.split("-")]


async def delete(
    session: Session, team: Team, store: Store, versions: Sequence[Version] = (), journals: Sequence[str] = ()
) -> list[str]:
    """Delete models and journals of one store. Return the journals that stay because they are written."""
    if (claim := _claim_of(store)) is None:
        key, source = await downloads.key_of(session.api, team.namespace, store.as_spec())
        with downloads.explained(source):
            for model in versions:
                await asyncio.to_thread(model_store.delete, model.uri, key)
        return []
    paths = [f"{claim[1]}/{team.namespace}/{model.training}/{model.version}" for model in versions]
    paths += [f"{downloads.MOUNT}/{prerequisites.JOURNALS}/{uid}" for uid in journals]
    return list((await _ask(session, team, claim[0], "delete", *paths))["kept"])


async def _ask(session: Session, team: Team, claim: str, action: str, *paths: str) -> dict[str, Any]:
    """Run `in_reader` in a pod that mounts the claim."""
    api, namespace, text = session.api, team.namespace, bytearray()
    session.reporter.progress(f"a temporary pod opens PVC {namespace}/{claim}")
    command = ("python3", "-c", inspect.getsource(in_reader), action, downloads.MOUNT, *paths)
    reading = downloads.reading_pod(api, namespace, claim, team.hub_namespace, writes=action == "delete")
    async with (
        reading as pod,
        contextlib.aclosing(containers.output_of(api, namespace, pod, command)) as blocks,
    ):
        async for block in blocks:
            text += block
            if len(text) > MAXIMUM_LISTING_BYTES:
                raise Failed(f"PVC {namespace}/{claim} has too many models to list; see it from a pod")
    return dict(json.loads(text))
