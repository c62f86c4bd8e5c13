"""Keeps the records of a ModelService's versions; see `planning.version_records`.

A record and its app are two immutable ConfigMaps, which the service owns. The admission policy
`hanse-model-versions` keeps users from writing a record. A lost one is made again from the model store.
All methods raise KubernetesError.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
from collections.abc import Collection, Iterable, Mapping

import pydantic

from coordinator.operator.model_services import store_readers, stored_versions
from coordinator.operator.model_services.planning import served_models, version_records
from coordinator.operator.model_services.store_readers import Unread
from coordinator.operator.planning import prerequisites
from coordinator.operator.storage import cluster_objects, restored_trainings
from federation.api import service
from federation.api.statuses import conditions, reasons, server_pods
from federation.apps import bundle
from federation.kube import errors, stores

COMPONENT, KEY = "model-version", "version.json"
SERVICE_LABEL = "hanse.dev/version-of"
KEPT_UNUSED = 8
"""How many records stay beside those in use, for a rollback and for an edge that was offline."""


class Registry:
    """The versions of one service, during one reconcile.

    owner: the ModelService. trainings: all that exist, by namespace and name.
    """

    def __init__(
        self,
        api: stores.Store,
        readers: store_readers.StoreReaders,
        owner: stores.Object,
        trainings: Mapping[tuple[str, str], served_models.Trained],
        images: prerequisites.ServerImages,
    ) -> None:
        self._api = api
        self._readers = readers
        self._owner = owner
        self._trainings = trainings
        self._images = images
        _, self._service, self._namespace = stores.key_of(owner)
        self._records: dict[str, version_records.Record] = {}
        """By the model's URL, oldest first."""
        self._unread: dict[str, Unread] = {}
        """By the model's name."""

    async def load(self) -> None:
        labels = f"{cluster_objects.selector(COMPONENT)},{SERVICE_LABEL}={_shorten(self._service)}"
        listed = (await self._api.list("ConfigMap", self._namespace, labels=labels)).items
        for config_map in sorted(listed, key=lambda stored: stored["metadata"]["creationTimestamp"]):
            name = config_map["metadata"]["name"]
            try:
                record = version_records.Record.model_validate_json(config_map["data"][KEY], extra="ignore")
            except (KeyError, pydantic.ValidationError):
                continue  # `_save` replaces it
            trained = self.find_training(record.model)
            newest = None if trained is None else trained.model
            if newest is not None and newest.uri == record.model.uri and newest.sha256 != record.sha256:
                await self._delete(name)  # a user has deleted the model, and a new one has its name
                continue
            self._records[record.model.uri] = record
            if not config_map["metadata"].get("ownerReferences"):  # a backup has restored it
                await self._adopt(name)

    def find_training(self, model: service.ModelInService) -> served_models.Trained | None:
        return self._trainings.get((self._namespace, model.training))

    def find(self, model: service.ModelInService) -> version_records.Record | None:
        return self._records.get(model.uri)

    def list_models(self) -> dict[str, service.ModelInService]:
        """Return the recorded models by name."""
        return {record.model.name: record.model for record in self._records.values()}

    async def complete(self, model: service.ModelInService) -> service.ModelInService:
        """Return the model as its record has it, which is made if possible. Without one, return `model`."""
        if model.uri not in self._records and model.name not in self._unread:
            try:
                if not await self._copy_training(model):
                    await self._read_store(model)
            except (errors.Forbidden, errors.Invalid, stored_versions.UnknownCodeError) as error:
                self._unread[model.name] = Unread(str(error))
        record = self.find(model)
        if record is None:
            return model
        recorded = record.model.model_copy(update={"metrics": record.model.metrics or model.metrics})
        return served_models.with_access_of(model, recorded)

    async def complete_all(
        self,
        names: Iterable[str],
        models: Mapping[str, service.ModelInService],
        chosen: service.ModelInService,
    ) -> dict[str, service.ModelInService]:
        """Return the models of these names, as their records have them, as far as they can be located.

        models: those that are known, by name. chosen: has the store of the others, and the access to it.
        """
        completed = {}
        for name in names:
            training, _, version = name.partition(".")
            model = models.get(name)
            if training == chosen.training:
                sibling = served_models.locate(chosen, version)
                if model is None or model.uri == sibling.uri:
                    model = served_models.with_access_of(chosen, model or sibling)
            if model is not None:
                completed[name] = await self.complete(model)
        return completed

    async def choose(
        self,
        spec: service.ModelServiceSpec,
        trained: served_models.Trained | None,
        before: service.ModelInService | None,
    ) -> service.ModelInService | server_pods.State:
        """Return as `served_models.choose`, but the model with its own code and metrics."""
        if before is not None and self.find(before) is not None:
            before = await self.complete(before)
        chosen = served_models.choose(spec.model, trained, before, spec.rollout)
        if isinstance(chosen, server_pods.State):
            return chosen
        is_pinned = spec.model.version is not None and spec.model.store is None
        if is_pinned and self.find(chosen) is None and (trained is None or trained.version != chosen.version):
            chosen = self.list_models().get(chosen.name, chosen)  # the training may have another store now
        if self.find(chosen) is None and self.find_training(chosen) is None:
            return chosen  # the hub's own pods take app and run config from the store
        chosen = await self.complete(chosen)
        is_pending = self._unread.get(chosen.name, Unread("")).is_pending
        is_new = before is None or before.uri != chosen.uri
        has_guessed_images = is_pinned or trained is None or not trained.is_unedited
        if has_guessed_images and is_new and is_pending:
            message = f"It waits for the record of version {chosen.version}."
            reason = reasons.ModelServiceReason.READING_VERSION
            return server_pods.State(conditions.Progress.RECONCILING, reason, message)
        return chosen

    def find_gap(self, model: service.ModelInService) -> Unread | None:
        """Return why `complete` could not record a model; None if it has."""
        return self._unread.get(model.name)

    def describe_gaps(self) -> str:
        """Return sentences about the versions without a record; an empty text if there are none."""
        gaps = [
            f"The hub does not know the app and run config of version {name.partition('.')[2]}: "
            f"{unread.cause.rstrip('.')}."
            for name, unread in self._unread.items()
        ]
        if any(not unread.is_pending for unread in self._unread.values()):
            gaps.append(
                "So it cannot check that version, or send it to an edge. Repair that, or train again."
            )
        return " ".join(gaps)

    async def check_app(self, record: version_records.Record) -> bool:
        """Return whether a record's app is still there. If not, delete the record, to make both again."""
        name = self._make_name(record.model.uri)
        if not record.model.app_digest or await self._read_app({"name": f"{name}-app"}, record.model):
            return True
        await self._delete(name)
        return False

    async def prune(self, used_names: Collection[str]) -> None:
        unused = [uri for uri, record in self._records.items() if record.model.name not in used_names]
        for uri in unused[:-KEPT_UNUSED]:
            await self._delete(self._make_name(uri))

    async def _copy_training(self, model: service.ModelInService) -> bool:
        """Record a model from its training. Return False if that has another spec or app by now."""
        trained = self.find_training(model)
        if trained is None or trained.origin is None or trained.model is None or not trained.is_unedited:
            return False
        newest = served_models.read_newest(model.training, trained)
        if newest.uri != model.uri:
            return False
        source = trained.origin["spec"]["app"]["source"].get("configMap")
        app = None if source is None else await self._read_app(source, newest)
        if source is not None and app is None:
            return False
        await self._save(
            version_records.copy_training(newest, trained, f"{self._make_name(model.uri)}-app"), app
        )
        return True

    async def _read_store(self, model: service.ModelInService) -> None:
        trained, name = self.find_training(model), self._make_name(model.uri)
        if trained is None:  # an evaluation must have its spec.privacy
            self._unread[model.name] = Unread(f"training {model.training} is needed; create it again")
            return
        stored = await self._readers.read(self._owner, model, name)
        if isinstance(stored, Unread):
            self._unread[model.name] = stored
            return
        record = stored_versions.reconstruct(model, stored, trained, f"{name}-app", self._images)
        await self._save(record, stored.app)
        await self._readers.remove(self._namespace, name)

    async def _read_app(self, source: Mapping[str, str], model: service.ModelInService) -> bytes | None:
        """Return the app in a ConfigMap, if it is the model's."""
        key = source.get("key", cluster_objects.MODEL_APP_KEY)
        app = await cluster_objects.config_map(self._api, self._namespace, source["name"], key)
        return app if app is not None and bundle.digest(app) == model.app_digest else None

    async def _save(self, record: version_records.Record, app: bytes | None) -> None:
        name = self._make_name(record.model.uri)
        await self._delete(name)  # what an interrupted attempt has left
        if app is not None:
            content = {cluster_objects.MODEL_APP_KEY: base64.b64encode(app).decode()}
            await self._create(f"{name}-app", cluster_objects.MODEL_APP, {"binaryData": content})
        text = record.model_dump_json(by_alias=True, exclude_none=True)
        await self._create(name, COMPONENT, {"data": {KEY: text}})
        self._records[record.model.uri] = record

    async def _create(self, name: str, component: str, content: stores.Object) -> None:
        manifest = cluster_objects.manifest(stores.Key("ConfigMap", name, self._namespace), component)
        manifest["metadata"]["labels"][SERVICE_LABEL] = _shorten(self._service)
        manifest["metadata"]["ownerReferences"] = [restored_trainings.owner_reference(self._owner)]
        await self._api.create(manifest | content | {"immutable": True})

    async def _adopt(self, name: str) -> None:
        owned = {"metadata": {"ownerReferences": [restored_trainings.owner_reference(self._owner)]}}
        for config_map in (f"{name}-app", name):
            with contextlib.suppress(errors.NotFound):
                await self._api.patch("ConfigMap", config_map, self._namespace, owned)

    async def _delete(self, name: str) -> None:
        for config_map in (name, f"{name}-app"):
            with contextlib.suppress(errors.NotFound):
                await self._api.delete("ConfigMap", config_map, self._namespace)

    def _make_name(self, uri: str) -> str:
        return f"hanse-version-{_shorten(f'{self._service} {uri}')}"


def _shorten(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]
