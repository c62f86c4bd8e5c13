"""Reads manifests from YAML and JSON files, and from directories of them.

A directory with a kustomization.yaml is read like `kubectl apply -k` if it uses only `resources` and
`configMapGenerator`. Other features are errors, because ignoring one would change what is applied.
"""

from __future__ import annotations

import base64
import binascii
import difflib
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

from pydantic import Field

from federation.api import meta, resources
from federation.api.errors import (
    InvalidManifest,
    ManifestError,
    UnknownKind,
    UnreadableManifest,
    UnsupportedKustomization,
    Violation,
)
from federation.api.schemas import checking, validation
from federation.api.text import saved_text, yaml_text

MAXIMUM_FILE_BYTES = 8 * 2**20  # far above any manifest; limits memory if the file name is wrong
MAXIMUM_CONFIG_MAP_BYTES = 2**20  # the API server's limit

EXTENSIONS = (".json", ".yaml", ".yml")
"""Of the files that `kubectl apply -f DIRECTORY` reads. It does not read `.YAML`, nor subdirectories."""

_OF_MANIFEST = re.compile(rf"""\b(apiVersion["']?\s*:|kind["']?\s*:\s*["']?({"|".join(resources.KINDS)}))""")
_OF_TRAINING = re.compile(r"""\bkind["']?\s*:\s*["']?FederatedTraining""")

TRAINING_FILE = "training.yaml"
KUSTOMIZATION_NAMES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
ONLY_FOR_KUBECTL = "hanse.dev/only-for-kubectl"
"""Annotates a kustomization that adapts a directory to kubectl. Hanse reads the directory without it."""
_KUSTOMIZATION_FIELDS = ("apiVersion", "kind", "resources", "configMapGenerator")
_OF_KUBECTL = re.compile(rf"^\s+{re.escape(ONLY_FOR_KUBECTL)}:", re.MULTILINE)
_GENERATOR_FIELDS = ("name", "namespace", "files", "literals", "options")


class ConfigMap(meta.ApiModel):
    """A Kubernetes ConfigMap, written or generated. Text is in `data`, other content in `binary_data`."""

    api_version: Literal["v1"] = "v1"
    kind: Literal["ConfigMap"] = "ConfigMap"
    metadata: meta.ObjectMeta
    data: dict[str, str] = Field(default_factory=dict)
    binary_data: dict[str, bytes] = Field(default_factory=dict)

    @property
    def name(self) -> str:
        return self.metadata.name

    @property
    def namespace(self) -> str | None:
        return self.metadata.namespace

    def manifest(self, *, defaults: bool = True) -> dict[str, Any]:
        """Return the object as in YAML, with binary data in base64."""
        binary = {key: base64.b64encode(value).decode("ascii") for key, value in self.binary_data.items()}
        without_binary = self.model_copy(update={"binary_data": {}})
        return super(ConfigMap, without_binary).manifest(defaults=defaults) | {"binaryData": binary}

    def content(self, key: str) -> bytes | None:
        return self.data[key].encode() if key in self.data else self.binary_data.get(key)


@dataclass(frozen=True)
class Loaded:
    """A resource and its file. For a generated ConfigMap this is the kustomization.

    originals: for a generated ConfigMap, the file from which each key was read.
    """

    resource: meta.Resource | ConfigMap
    file: Path
    originals: Mapping[str, Path] = field(default_factory=dict)


@dataclass(frozen=True)
class Foreign:
    """An object of another API than Hanse's, such as a Secret. refusal: why it is not read."""

    file: Path
    refusal: UnknownKind
    api_version: str


def load_file(path: Path) -> list[meta.Resource | ConfigMap]:
    """Return the resources of a YAML file in order. Namespaces are ignored.

    Raises: a subclass of ManifestError.
    """
    return [loaded.resource for loaded in read_file(path)]


def load_directory(path: Path) -> list[meta.Resource | ConfigMap]:
    """Return the resources of a directory: those of its kustomization, or of all its `manifest_files`.

    Without a kustomization, files are read in the order of their names, without subdirectories. Otherwise the
    kustomization's order applies, and generated ConfigMaps come last. The resources are for processes on
    this machine, so a relative hostPath starts at its manifest.

    Raises: a subclass of ManifestError.
    """
    return [loaded.resource for loaded in read_directory(path)]


def read_file(path: Path, source: str | None = None, *, is_local: bool = False) -> list[Loaded]:
    """Return the resources of a YAML file with their file. Messages use `source` as its name (default: its
    path).

    is_local: a hostPath is a directory of this machine, and may be relative to the file.
    """
    return _without_foreign(_file(path, str(path) if source is None else source, is_local=is_local))


def survey_file(path: Path, *, is_local: bool = False) -> list[Loaded | Foreign]:
    """Like `read_file`, but objects of other APIs are returned instead of refused."""
    return list(_file(path, str(path), is_local=is_local))


def _without_foreign(entries: Iterable[Loaded | Foreign]) -> list[Loaded]:
    loaded = []
    for entry in entries:
        if isinstance(entry, Foreign):
            raise entry.refusal
        loaded.append(entry)
    return loaded


def _file(path: Path, source: str, *, is_local: bool) -> Iterator[Loaded | Foreign]:
    for document in yaml_text.documents(_text(path, source), source):
        for item in _listed(document, source):
            if is_local:
                _resolve_host_paths(item, path.parent)
            slips = list(_slips(item))
            try:
                resource = parse(item, source)
            except UnknownKind as error:
                if not _is_foreign(item):
                    raise
                yield Foreign(path, error, item["apiVersion"])
                continue
            except InvalidManifest as error:
                raise InvalidManifest(source, error.kind, error.name, [*error.violations, *slips]) from error
            if resource is not None and slips:
                raise InvalidManifest(source, resource.kind, resource.name, slips)
            if resource is not None:
                yield Loaded(resource, path)


def _is_foreign(document: Mapping[str, Any]) -> bool:
    """Whether an object belongs to another API, and is no mistyped one of a kind that Hanse reads."""
    version, kind = document.get("apiVersion"), document.get("kind")
    if not (isinstance(version, str) and isinstance(kind, str) and version and kind):
        return False
    is_ours = version.partition("/")[0] == meta.GROUP
    return not is_ours and not difflib.get_close_matches(kind, [*resources.KINDS, "ConfigMap"], cutoff=0.85)


def _resolve_host_paths(document: Mapping[str, Any], start: Path) -> None:
    """Make the host paths of an EdgeDataset absolute, in place. The document is not validated yet."""
    spec = document.get("spec")
    if document.get("kind") != "EdgeDataset" or not isinstance(spec, dict):
        return
    for volume in (spec.get("volume"), spec.get("results")):
        match volume:
            case {"hostPath": dict({"path": str(text)}) as host_path} if re.fullmatch(r"[^/\0][^\0]*", text):
                try:
                    host_path["path"] = str((start / Path(text).expanduser()).resolve())
                except RuntimeError:  # an unknown user or a loop of links: later reported as a missing path
                    host_path["path"] = str(start.absolute() / text)


def _listed(document: Mapping[str, Any], source: str) -> list[Mapping[str, Any]]:
    """Return the objects of a list, or the single object.

    `kubectl get -o yaml` prints a List, and the API server a FederatedTrainingList. For kubectl, each object
    with `items` is a list, and an item without a type gets that of its list.
    """
    kind = document.get("kind")
    is_list = isinstance(kind, str) and (kind == "List" or "items" in document)
    if not is_list or kind in (*resources.KINDS, "ConfigMap"):
        return [document]
    items = document.get("items") or []
    if not isinstance(items, list) or not all(isinstance(item, dict) for item in items):
        raise UnreadableManifest(source, str(kind), "", "items", "must be a list of objects")
    item_type = {"apiVersion": document.get("apiVersion"), "kind": str(kind).removesuffix("List")}
    typed = (item if item.keys() & item_type.keys() else item_type | item for item in items)
    return [nested for item in typed for nested in _listed(item, source)]


_PARTS_OF_BYTES = re.compile(r"([0-9.]+)m")
_MOUNT_PATH = re.compile(r"\$(\{MOUNT_PATH\}|MOUNT_PATH\b)")


def _slips(document: Mapping[str, Any]) -> Iterator[Violation]:
    """Yield mistakes that an API server accepts silently."""
    if document.get("kind") not in resources.KINDS:
        return
    waiting: list[tuple[str, Any]] = [("spec", document.get("spec"))]
    while waiting:
        path, value = waiting.pop()
        if isinstance(value, Mapping):
            waiting += [(checking.child_path(path, key), child) for key, child in value.items()]
        elif isinstance(value, list):
            waiting += [(f"{path}[{index}]", child) for index, child in enumerate(value)]
        elif isinstance(value, str):
            if path.endswith(".memory") and (parts := _PARTS_OF_BYTES.fullmatch(value)):
                yield Violation(path, f'{value} is thousandths of bytes; did you mean "{parts[1]}Mi"?')
            if path.startswith("spec.nodeConfig") and _MOUNT_PATH.search(value):
                right = _MOUNT_PATH.sub("$(MOUNT_PATH)", value)
                yield Violation(path, f'{value} is not replaced by the mount path; write "{right}"')


def read_directory(path: Path) -> list[Loaded]:
    """Return the resources of a directory with their files. See `load_directory`."""
    return _without_foreign(survey_directory(path))


def survey_directory(path: Path) -> list[Loaded | Foreign]:
    """Like `read_directory`, but objects of other APIs are returned instead of refused."""
    if not path.is_dir():
        problem = "is not a directory" if path.exists() else "no such directory"
        raise UnreadableManifest(str(path), "", "", "", problem)
    entries = list(_directory(path, path, ()))
    _refuse_twins([entry for entry in entries if isinstance(entry, Loaded)], path)
    return entries


def about_unlisted(directory: Path, loaded: Sequence[Loaded]) -> list[str]:
    """Return a sentence for each manifest that the directory's kustomization leaves out."""
    used = {file.resolve() for entry in loaded for file in (entry.file, *entry.originals.values())}
    return [
        f"{file} is not read; add it to resources in the kustomization beside it"
        for file in manifest_files(directory)
        if file.name not in KUSTOMIZATION_NAMES and file.resolve() not in used and _has_resources(file)
    ]


def _has_resources(file: Path) -> bool:
    try:
        return any(isinstance(entry, Loaded) for entry in _file(file, str(file), is_local=True))
    except ManifestError as error:
        return isinstance(error, InvalidManifest) and bool(error.kind)


def manifest_files(directory: Path) -> list[Path]:
    """Return the files that `kubectl apply -f` reads, by name, without JSON files that hold data."""
    files = (file for file in directory.iterdir() if file.name.endswith(EXTENSIONS) and file.is_file())
    return sorted(file for file in files if not file.name.endswith(".json") or _mentions(file, _OF_MANIFEST))


def training_file(directory: Path) -> Path | None:
    """Return a directory's training.yaml, or else its only manifest with a FederatedTraining."""
    if (directory / TRAINING_FILE).is_file():
        return directory / TRAINING_FILE
    files = [file for file in manifest_files(directory) if _mentions(file, _OF_TRAINING)]
    return files[0] if len(files) == 1 else None


def _mentions(file: Path, pattern: re.Pattern[str]) -> bool:
    """Search the text, so that a manifest with a mistake is reported and not taken for data."""
    try:
        with file.open("rb") as stream:
            start = stream.read(MAXIMUM_FILE_BYTES)
    except OSError:
        return True  # reading it again gives the sentence
    return bool(pattern.search(start.replace(b"\0", b"").decode("latin-1")))  # also UTF-16


def _directory(path: Path, root: Path, outer: tuple[Path, ...]) -> Iterator[Loaded | Foreign]:
    resolved = path.resolve()
    if resolved in outer:
        raise UnsupportedKustomization(
            _source(path, root), "", "", "resources", "the directory includes itself"
        )
    kustomization = next((path / name for name in KUSTOMIZATION_NAMES if (path / name).is_file()), None)
    if kustomization is not None and not _mentions(kustomization, _OF_KUBECTL):
        yield from _kustomized(kustomization, root, (*outer, resolved))
        return
    files = [file for file in manifest_files(path) if file != kustomization]
    if not files:
        problem = "has no manifest in a *.yaml, *.yml or *.json file"
        raise UnreadableManifest(_source(path, root) or str(path), "", "", "", problem)
    for file in files:
        yield from _file(file, _source(file, root), is_local=True)


def _source(path: Path, root: Path) -> str:
    """Return the name of a path in messages: relative to the directory that the caller named."""
    try:
        return str(path.relative_to(root)) if path != root else str(path)
    except ValueError:
        return str(path)


def _text(path: Path, source: str) -> str:
    return saved_text.decode_as_kubectl(_bytes(path, source, MAXIMUM_FILE_BYTES), source)


def _bytes(path: Path, source: str, most: int) -> bytes:
    try:
        if path.is_file() and path.stat().st_size > most:
            raise UnreadableManifest(
                source, "", "", "", f"has {path.stat().st_size} bytes; at most {most} are read"
            )
        return path.read_bytes()
    except OSError as error:
        reason = {
            "FileNotFoundError": "no such file",
            "IsADirectoryError": "is a directory, not a file",
            "PermissionError": "cannot be read: permission denied",
        }
        message = reason.get(type(error).__name__, f"cannot be read: {error.strerror}")
        raise UnreadableManifest(source, "", "", "", message) from error


def parse(document: Mapping[str, Any], source: str) -> meta.Resource | ConfigMap | None:
    """Return the resource in a document; None for a Namespace. Raises: ManifestError."""
    match document.get("apiVersion"), document.get("kind"):
        case "v1", "Namespace":
            return None
        case "v1", "ConfigMap":
            return _config_map(document, source)
    return validation.parse(document, source)


_KEY_VALUES: dict[str, Any] = {"type": "object", "additionalProperties": {"type": "string"}}
_CONFIG_MAP: dict[str, Any] = {
    "type": "object",
    "required": ["metadata"],
    "properties": {
        "apiVersion": {"type": "string"},
        "kind": {"type": "string"},
        "immutable": {"type": "boolean"},
        "metadata": validation.metadata_schema(253, meta.SUBDOMAIN_PATTERN),
        "data": _KEY_VALUES,
        "binaryData": _KEY_VALUES,
    },
}


def _config_map(document: Mapping[str, Any], source: str) -> ConfigMap:
    name = validation.name_of(document)
    violations = checking.violations(_CONFIG_MAP, document)
    binary: dict[str, bytes] = {}
    for key, text in (document.get("binaryData") or {}).items() if not violations else ():
        try:
            binary[key] = base64.b64decode(text, validate=True)
        except (binascii.Error, ValueError):
            violations.append(Violation(checking.child_path("binaryData", key), "must be base64"))
    if violations:
        raise InvalidManifest(source, "ConfigMap", name, violations)
    metadata = meta.ObjectMeta.model_validate({"namespace": "default", **document["metadata"]})
    return _sized(ConfigMap(metadata=metadata, data=document.get("data") or {}, binary_data=binary), source)


def _sized(config_map: ConfigMap, source: str) -> ConfigMap:
    size = sum(len(text.encode()) for text in config_map.data.values())
    size += sum(len(data) for data in config_map.binary_data.values())
    if size > MAXIMUM_CONFIG_MAP_BYTES:
        message = f"has {size} bytes; a ConfigMap takes at most {MAXIMUM_CONFIG_MAP_BYTES}; "
        message += "put larger data into a directory, and name it in spec.volume.hostPath of the EdgeDataset"
        raise InvalidManifest(source, "ConfigMap", config_map.name, [Violation("data", message)])
    return config_map


def _refuse_twins(resources: list[Loaded], root: Path) -> None:
    first_files: dict[tuple[str, str | None, str], Path] = {}
    for loaded in resources:
        resource = loaded.resource
        key = (resource.kind, resource.namespace, resource.name)
        if key in first_files:
            message = f"is defined in {_source(first_files[key], root)} already"
            raise ManifestError(_source(loaded.file, root), resource.kind, resource.name, "", message)
        first_files[key] = loaded.file


# ---- kustomization ---------------------------------------------------------------------------------------


@dataclass(frozen=True)
class _Kustomization:
    """An opened kustomization.yaml. `source` is its name in messages."""

    file: Path
    source: str
    content: Mapping[str, Any] = field(default_factory=dict)

    def refuse(self, path: str, message: str) -> UnsupportedKustomization:
        return UnsupportedKustomization(self.source, "", "", path, message)

    def texts(self, node: Mapping[str, Any], name: str, path: str) -> list[str]:
        """Return the list of strings under a name; empty if it is absent."""
        value = node.get(name) or []
        if not isinstance(value, list) or not all(isinstance(item, str) for item in value):
            raise self.refuse(f"{path}{name}", "must be a list of text")
        return value

    def inside(self, text: str, path: str) -> Path:
        """Return the path of a file in this directory."""
        target = self.file.parent / text
        if not target.resolve().is_relative_to(self.file.parent.resolve()):
            raise self.refuse(
                path, f"{text} lies outside the kustomization's directory, which kustomize refuses too"
            )
        return target


def _kustomized(file: Path, root: Path, outer: tuple[Path, ...]) -> Iterator[Loaded | Foreign]:
    source = _source(file, root)
    documents = yaml_text.documents(_text(file, source), source)
    if len(documents) > 1:
        raise UnsupportedKustomization(source, "", "", "", "must have one document")
    this = _Kustomization(file, source, documents[0] if documents else {})
    for name in this.content:
        if name not in _KUSTOMIZATION_FIELDS:
            hint = checking.nearest(name, _KUSTOMIZATION_FIELDS)
            raise this.refuse(
                name,
                "is a feature of kustomize that Hanse does not read; run kubectl kustomize first "
                f"and use what it prints{hint}",
            )
    for index, text in enumerate(this.texts(this.content, "resources", "")):
        path = f"resources[{index}]"
        if "://" in text or text.startswith("git@"):
            raise this.refuse(path, f"{text} is not in this directory; Hanse fetches nothing")
        target = file.parent / text
        if target.is_dir():
            yield from _directory(target, root, outer)
        elif not target.exists():
            raise this.refuse(path, f"there is no file {text}")
        else:
            yield from _file(this.inside(text, path), _source(target, root), is_local=True)
    generators = this.content.get("configMapGenerator") or []
    if not isinstance(generators, list) or not all(isinstance(item, Mapping) for item in generators):
        raise this.refuse("configMapGenerator", "must be a list of mappings")
    for index, generator in enumerate(generators):
        yield _generated(this, generator, f"configMapGenerator[{index}].")


def _generated(this: _Kustomization, generator: Mapping[str, Any], path: str) -> Loaded:
    for name in generator:
        if name not in _GENERATOR_FIELDS:
            hint = checking.nearest(name, _GENERATOR_FIELDS)
            raise this.refuse(path + name, f"is a feature of kustomize that Hanse does not read{hint}")
    options = generator.get("options") or {}
    if not isinstance(options, Mapping) or options.get("disableNameSuffixHash") is not True:
        raise this.refuse(
            path + "options.disableNameSuffixHash",
            "must be true, so that the ConfigMap keeps the name that trainings refer to",
        )
    for name in options:
        if name not in ("disableNameSuffixHash", "labels", "annotations", "immutable"):
            raise this.refuse(f"{path}options.{name}", "is a feature of kustomize that Hanse does not read")
    content: dict[str, bytes] = {}
    originals: dict[str, Path] = {}
    for number, text in enumerate(this.texts(generator, "files", path)):
        field_path = f"{path}files[{number}]"
        key, equals, name = text.partition("=")
        target = this.inside(name if equals else text, field_path)
        if not target.is_file():
            raise this.refuse(field_path, f"there is no file {name if equals else text}")
        key = key if equals else target.name
        _add(this, content, key, _bytes(target, str(target), MAXIMUM_CONFIG_MAP_BYTES), field_path)
        originals[key] = target.parent.resolve() / target.name
    for number, text in enumerate(this.texts(generator, "literals", path)):
        field_path = f"{path}literals[{number}]"
        key, equals, value = text.partition("=")
        if not equals:
            raise this.refuse(field_path, f"must be key=value, not {checking.shown(text)}")
        if len(value) >= 2 and value[0] == value[-1] and value[0] in "'\"":  # as kustomize does
            value = value[1:-1]
        _add(this, content, key, value.encode(), field_path)
    document = {"metadata": {key: generator[key] for key in ("name", "namespace") if key in generator}}
    for key in ("labels", "annotations"):
        if key in options:
            document["metadata"][key] = options[key]
    empty = _config_map(document, this.source)
    data: dict[str, str] = {}
    binary: dict[str, bytes] = {}
    for key, value_bytes in content.items():
        try:
            data[key] = value_bytes.decode()
        except UnicodeDecodeError:
            binary[key] = value_bytes
    config_map = _sized(empty.model_copy(update={"data": data, "binary_data": binary}), this.source)
    return Loaded(config_map, this.file, originals)


def _add(this: _Kustomization, content: dict[str, bytes], key: str, value: bytes, path: str) -> None:
    if not key or key in content:
        raise this.refuse(path, f'the key "{key}" is given twice' if key else "has an empty key")
    content[key] = value
