"""Reads and merges kubeconfigs as kubectl does. A setting that cannot be used is an error.

As in client-go, no credentials are sent to an `http://` server.
"""

from __future__ import annotations

import os
import pathlib
from collections.abc import Mapping, Sequence
from typing import Any, TypeAlias

from federation.api import errors as manifest_errors
from federation.api.text import saved_text, yaml_text
from federation.kube import errors

Files: TypeAlias = pathlib.Path | Sequence[pathlib.Path]

MAXIMUM_BYTES = 8 * 2**20

SERVICE_ACCOUNT = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")
"""What a pod has in place of a kubeconfig."""

_PATHS = {"clusters": ("certificate-authority",), "users": ("client-certificate", "client-key", "tokenFile")}
FILE = "hanse-file"
"""The key that is added to an auth-provider: the file in which renewed tokens are saved."""
_MERGED = {"clusters": "cluster", "contexts": "context", "users": "user"}


def read(files: Files, context: str | None) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the cluster and the user of a context, or of the current context.

    If several files contain a name, the first file takes precedence. Files that do not exist are ignored.

    Raises: NotConfigured.
    """
    name, chosen, sections, where = _context(files, context)
    cluster = _entry(sections, "clusters", text_field(chosen, "cluster", where), where)
    user = text_field(chosen, "user", where)
    if not text_field(cluster, "server", where):
        raise errors.NotConfigured(f"{where}: the cluster of context {name} has no server")
    return cluster, _entry(sections, "users", user, where) if user else {}


def namespace(files: Files, context: str | None) -> str:
    """Return the namespace that a context names, or `default`. Raises: NotConfigured."""
    _, chosen, _, where = _context(files, context)
    return text_field(chosen, "namespace", where) or "default"


def _context(files: Files, context: str | None) -> tuple[str, dict[str, Any], dict[str, dict[str, Any]], str]:
    """Return a context's name and content, all entries by kind, and what messages call the files."""
    paths = [files] if isinstance(files, pathlib.Path) else list(files)
    existing = [path for path in paths if path.is_file()]
    if not existing:
        raise errors.NotConfigured(f"kubeconfig {names(paths)}: there is no such file")
    sections: dict[str, dict[str, Any]] = {kind: {} for kind in _MERGED}
    current = ""
    for path in existing:
        content = _content(path)
        current = current or text_field(content, "current-context", path)
        for kind, field in _MERGED.items():
            for name, entry in _entries(content, kind, field, path):
                sections[kind].setdefault(name, entry)
    where = f"kubeconfig {names(existing)}"
    name = context or current
    if not name:
        choices = f", one of {', '.join(sorted(sections['contexts']))}" if sections["contexts"] else ""
        raise errors.NotConfigured(f"{where}: it has no current context; name one with --context{choices}")
    return name, _entry(sections, "contexts", name, where), sections, where


def names(files: Files) -> str:
    paths = [files] if isinstance(files, pathlib.Path) else files
    return ", ".join(map(str, paths))


def _entry(sections: Mapping[str, Mapping[str, Any]], kind: str, name: str, where: str) -> dict[str, Any]:
    if name not in sections[kind]:
        choices = ", ".join(sorted(sections[kind])) or "none"
        raise errors.NotConfigured(
            f"{where}: {kind} has no {name or 'entry without a name'}; there is {choices}"
        )
    entry: dict[str, Any] = sections[kind][name]
    return entry


def _content(path: pathlib.Path) -> dict[str, Any]:
    try:
        with path.open("rb") as stream:
            data = stream.read(MAXIMUM_BYTES + 1)
        if len(data) > MAXIMUM_BYTES:
            raise errors.NotConfigured(f"kubeconfig {path}: it has more than {MAXIMUM_BYTES} bytes")
        documents = yaml_text.documents(saved_text.decode_as_kubectl(data, str(path)), str(path))
    except manifest_errors.UnreadableManifest as error:
        raise errors.NotConfigured(f"kubeconfig {error}") from error
    except OSError as error:
        raise errors.NotConfigured(f"kubeconfig {path}: {error.strerror}") from error
    return documents[0] if documents else {}


def _entries(
    content: Mapping[str, Any], kind: str, field: str, path: pathlib.Path
) -> list[tuple[str, dict[str, Any]]]:
    """Return a file's entries of one kind by name. Relative paths in them are resolved."""
    named_entries: list[tuple[str, dict[str, Any]]] = []
    listed = content.get(kind) or []
    if not isinstance(listed, list):
        raise errors.NotConfigured(f"kubeconfig {path}: {kind} must be a list")
    for entry in listed:
        value = entry.get(field) or {} if isinstance(entry, dict) else None
        if not isinstance(value, dict) or not isinstance(entry.get("name"), str):
            raise errors.NotConfigured(f"kubeconfig {path}: each of {kind} must have a name and a {field}")
        value = dict(value)
        for key in _PATHS.get(kind, ()):
            if text := text_field(value, key, path):
                value[key] = str(path.parent / text)
        if isinstance(provider := value.get("auth-provider"), dict):
            value["auth-provider"] = {**provider, FILE: str(path)}
        if isinstance(plugin := value.get("exec"), dict):
            command = text_field(plugin, "command", path)
            if os.sep in command:
                value["exec"] = {**plugin, "command": str(path.parent / command)}
        named_entries.append((entry["name"], value))
    return named_entries


def text_field(of: Mapping[str, Any], key: str, where: object) -> str:
    """Return a field that must be text; empty if it is missing. Raises: NotConfigured."""
    value = of.get(key)
    if value is not None and not isinstance(value, str):
        raise errors.NotConfigured(f"{where}: {key} must be text")
    return value or ""
