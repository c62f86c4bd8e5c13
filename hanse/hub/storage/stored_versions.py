"""Finds and deletes stored models by the name of their training, which need not exist any more."""

from __future__ import annotations

import contextlib
import dataclasses
import datetime as dt
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from coordinator.models import model_uses
from coordinator.models.training_view import KIND, Training
from coordinator.operator.planning import run_identity
from coordinator.operator.storage import finished_records
from federation.api import meta, sentences
from federation.kube import client, errors
from federation.models.cards import Card
from hanse.apps import on_clusters
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub import trainings
from hanse.hub.storage import downloads, team_stores
from hanse.hub.storage.team_stores import Content, Store, Team, Version


@dataclasses.dataclass(frozen=True)
class Choice:
    """Which model of a training's name is meant. Without a version, the newest."""

    version: str = ""
    store: Store | None = None


NEWEST = Choice()


async def trained(session: Session, name: str, hub_namespace: str, choice: Choice = NEWEST) -> Training:
    """Return the training NAMESPACE/NAME with the chosen model in its status. Raises: Refused.

    Without the training, the result comes from the hub's record, or else from the model's card.
    """
    namespace, training_name = kube_api.namespaced(name)
    resource = await kube_api.absent_is_none(session.api.get(KIND, training_name, namespace))
    if resource is not None and choice == NEWEST:
        return await downloads.trained(session, name)
    team = Team(namespace, hub_namespace, choice.store)
    try:
        recorded = await team_stores.record_of(session, namespace, training_name)
        if recorded is not None and recorded.model and choice == NEWEST:
            return recorded
        versions = await _versions_of(session, team, training_name)
    except errors.Forbidden:
        if resource is not None:
            raise
        versions = []
    if not versions and resource is None:
        raise Refused(await trainings.missing(session, namespace, training_name) + _hint(session, team))
    model = _chosen(name, versions, [choice.version] if choice.version else [])[-1]
    card = await downloads.card_of(session.api, _as_training(model, {}), hub_namespace)
    return _as_training(model, card)


async def into_directory(
    session: Session, name: str, to: Path | None, hub_namespace: str, choice: Choice = NEWEST
) -> tuple[Path, Training]:
    """Fetch a model into `to` (default: NAME-ROUND). Return that directory and the training."""
    training = await trained(session, name, hub_namespace, choice)
    where = to or Path(f"{training.name}-{training.kept_round}")
    try:
        await downloads.fetch(session, training, where, hub_namespace)
    except OSError as error:
        raise Refused(f"{error.filename or where}: {error.strerror or error}") from error
    return where, training


def _hint(session: Session, team: Team) -> str:
    listing = session.command("models", "list", "--stored", "-n", team.namespace)
    return f"; no stored model has this name either, see `{listing}`"


async def _versions_of(session: Session, team: Team, training_name: str) -> list[Version]:
    contents = await team_stores.contents(session, team, training_name)
    versions = [
        model for content in contents for model in content.versions if model.training == training_name
    ]
    return sorted(versions, key=lambda model: model.stored_at)


def _chosen(name: str, versions: Sequence[Version], requested: Sequence[str]) -> list[Version]:
    """Return the requested versions, or all. Raises: Refused."""
    names = [model.version for model in versions]
    if not versions:
        raise Refused(f"{name} has no stored model; if it is in another store, pass that with --store")
    if unknown := [version for version in requested if version not in names]:
        raise Refused(f"{name} has no version {unknown[0]}; it has {sentences.listed(names)}")
    return [model for model in versions if not requested or model.version in requested]


def _as_training(model: Version, card: Card) -> Training:
    """Return what is known of a deleted training. A card does not say how the training ended."""
    stored_at = meta.timestamp(dt.datetime.fromtimestamp(model.stored_at, dt.UTC))
    status: dict[str, Any] = {
        "completedAt": stored_at,
        "model": {"uri": model.uri, "sha256": card.get("sha256", ""), "round": card.get("round", 0)},
    }
    if (claim := downloads.claim_of(model.store.url)) and card.get("packages"):
        status["app"] = {"digest": card.get("app_digest"), "packageStore": {"claim": claim[0]}}
    metadata = {"namespace": model.namespace, "name": model.training}
    kept = card.get("kept") or {}
    keep = {"keep": {"metric": kept["metric"], "mode": kept.get("mode")}} if kept.get("metric") else {}
    spec = {"model": model.store.as_spec() | keep, "dataset": card.get("dataset")}
    return Training({"kind": KIND, "metadata": metadata, "spec": spec, "status": status})


# ---- who uses a model ----


@dataclasses.dataclass(frozen=True)
class Users:
    """The trainings and services that may use a team's models."""

    trainings: Sequence[Training]
    services: Sequence[client.Object]

    @classmethod
    async def read(cls, session: Session, namespace: str) -> Users:
        """Trainings of other namespaces can start from a bucket, and count if the user may list them."""
        try:
            visible = await trainings.listed(session, everywhere=True)
        except errors.Forbidden:
            visible = await trainings.listed(session, namespace)
        return cls(visible, (await session.api.list("ModelService", namespace)).items)

    def of(self, model: Version) -> list[str]:
        """Return why a model must stay, one sentence for each user."""
        resources = [*(training.resource for training in self.trainings), *self.services]
        is_in_claim = model.uri.startswith("pvc://")
        return sorted(
            {
                use.sentence
                for resource in resources
                # In another namespace, the same URL names another claim.
                if not is_in_claim or resource["metadata"]["namespace"] == model.namespace
                for use in model_uses.of(resource) | model_uses.awaited_by(resource)
                if _is_use_of(use, model)
            }
        )


def _is_use_of(use: model_uses.Use, model: Version) -> bool:
    return (
        (use.namespace, use.training) == (model.namespace, model.training)
        and use.version in (model.version, model_uses.EVERY_VERSION)
        and use.uri in (model.uri, "")
    )


# ---- deleting ----


@dataclasses.dataclass(frozen=True)
class Deletion:
    """What `delete` removes.

    journals: by store, the uids with their bytes.
    config_maps: records of trainings whose models go, and packed apps without a training.
    """

    team: Team
    versions: Sequence[Version] = ()
    journals: Mapping[Store, Mapping[str, int]] = dataclasses.field(default_factory=dict)
    config_maps: Sequence[client.Object] = ()

    @property
    def size_bytes(self) -> int:
        of_journals = sum(sum(sizes.values()) for sizes in self.journals.values())
        return sum(model.size_bytes for model in self.versions) + of_journals

    def lines(self) -> Iterator[str]:
        for model in self.versions:
            yield f"model {model.uri} ({sentences.size(model.size_bytes)})"
        for store, sizes in self.journals.items():
            for uid, size_bytes in sizes.items():
                yield f"journal {uid} in {store.url} ({sentences.size(size_bytes)})"
        for config_map in self.config_maps:
            is_record = config_map["metadata"]["name"].startswith(finished_records.PREFIX)
            kind = "the hub's record of the training" if is_record else "a packed app"
            yield f"configmap {self.team.namespace}/{config_map['metadata']['name']}, {kind}"


async def deletion(session: Session, team: Team, training_name: str, versions: Sequence[str]) -> Deletion:
    """Return what would be deleted with these versions, or with all. Raises: Refused if one is in use."""
    name = f"{team.namespace}/{training_name}"
    chosen = _chosen(name, await _versions_of(session, team, training_name), versions)
    _refuse_used(await Users.read(session, team.namespace), chosen)
    key = finished_records.key_of(team.namespace, training_name)
    record = await kube_api.absent_is_none(session.api.get(*key))
    recorded_uri = Training((record and finished_records.training_in(record)) or {}).model_uri
    is_outdated = any(model.uri == recorded_uri for model in chosen)
    return Deletion(team, chosen, config_maps=[record] if record and is_outdated else [])


def _refuse_used(users: Users, versions: Sequence[Version]) -> None:
    for model in versions:
        if uses := users.of(model):
            raise Refused(
                f"version {model.version} of {model.namespace}/{model.training} is in use: "
                f"{'; '.join(uses)}. Delete that first, or choose other versions with --version"
            )


async def leftovers(session: Session, team: Team) -> Deletion:
    """Return the journals and packed apps that no training of the team uses."""
    contents = await team_stores.contents(session, team)
    config_maps = (await session.api.list("ConfigMap", team.namespace)).items
    apps = [entry for entry in config_maps if _is_packed_app(entry)]
    # The trainings are listed last, so that one which has begun meanwhile keeps its journal and its app.
    return _unused(team, await trainings.listed(session, team.namespace), journals_of(contents), apps)


def journals_of(contents: Sequence[Content]) -> dict[Store, Mapping[str, int]]:
    """Several stores can be directories of one claim, which has one set of journals."""
    journals = {}
    for content in contents:
        if claim := downloads.claim_of(content.store.url):
            journals[Store(f"pvc://{claim[0]}")] = content.journals
    return journals


def _is_packed_app(config_map: client.Object) -> bool:
    """Whether Hanse made it for a training, and no other tool would create it again."""
    metadata = config_map["metadata"]
    managers = {entry.get("manager") for entry in metadata.get("managedFields") or ()}
    return on_clusters.DIGEST_ANNOTATION in (metadata.get("annotations") or {}) and managers <= {"hanse-cli"}


def _unused(
    team: Team,
    existing: Sequence[Training],
    journals: Mapping[Store, Mapping[str, int]],
    config_maps: Sequence[client.Object],
) -> Deletion:
    uids = {run_identity.read_run(training.resource).id for training in existing}
    apps = {training.app_config_map for training in existing}
    unused_journals = {
        store: {uid: size for uid, size in sizes.items() if uid not in uids and meta.is_dns_label(uid)}
        for store, sizes in journals.items()
    }
    return Deletion(
        team,
        journals={store: sizes for store, sizes in unused_journals.items() if sizes},
        config_maps=[entry for entry in config_maps if entry["metadata"]["name"] not in apps],
    )


async def delete(session: Session, plan: Deletion) -> None:
    """Delete what the plan lists. Raises: Refused if something has come into use since."""
    team = plan.team
    users = await Users.read(session, team.namespace)
    _refuse_used(users, plan.versions)
    existing = [training for training in users.trainings if training.namespace == team.namespace]
    unused = _unused(team, existing, plan.journals, plan.config_maps)
    if (unused.journals, unused.config_maps) != (plan.journals, list(plan.config_maps)):
        raise Refused("a training was created meanwhile, and nothing was deleted; run this command again")
    for store in dict.fromkeys([*(model.store for model in plan.versions), *plan.journals]):
        versions = [model for model in plan.versions if model.store == store]
        for uid in await team_stores.delete(
            session, team, store, versions, list(plan.journals.get(store, ()))
        ):
            session.note(f"journal {uid} stays, because a process still writes it")
    for config_map in plan.config_maps:
        metadata = config_map["metadata"]
        with contextlib.suppress(errors.NotFound, errors.Conflict):
            await session.api.delete("ConfigMap", metadata["name"], team.namespace, uid=metadata["uid"])
