"""Removes keys and tokens from objects and logs. Pure.

No Secret is ever copied. These rules are for secrets that were put elsewhere: into a variable, a URL, a run
config or a log line. They cannot recognise every one, so the manual asks users to read a bundle first.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Iterable, Mapping
from typing import Any

REMOVED = "[removed]"

_SHORTEST_SECRET = 8
"""A shorter value of a Secret, such as a port or `true`, would also match harmless text."""

_SECRET_WORD = r"(?:password|passwd|secret|token|credential|authorization|(?:api|access|private)[-_]?key)s?"  # noqa: S105
_SECRET_NAME = re.compile(rf"{_SECRET_WORD}(?:[-_.].*)?\Z", re.IGNORECASE)
_PATTERNS = (
    (r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\Z)", REMOVED),
    (r"hanse_[a-z2-7]{8}\.[A-Za-z0-9_-]{43}", REMOVED),  # a join token
    (r"\beyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]*", REMOVED),  # a JSON web token
    (r"\b(?:(?:AKIA|ASIA)[A-Z0-9]{16}|(?:hf|ghp)_[A-Za-z0-9]{20,})", REMOVED),
    (r"\b(Bearer|Basic) [\w.~+/=-]{8,}", rf"\1 {REMOVED}"),
    (r"(://)[^/\s@\"]+@", rf"\1{REMOVED}@"),
    (r"(://[^\s?\"]{1,2000}\?)[^\s\"]+", rf"\1{REMOVED}"),  # a signed URL
    (rf"(?i)({_SECRET_WORD}\\?[\"']? ?[=:] ?\\?[\"']?)[^\s\"'\\,}}]+", rf"\1{REMOVED}"),
)
_COMPILED = [(re.compile(pattern, re.DOTALL), replacement) for pattern, replacement in _PATTERNS]

_COPY_OF_THE_OBJECT = "kubectl.kubernetes.io/last-applied-configuration"
_HARMLESS_VARIABLE = re.compile(r"HANSE_\w*IMAGES?|HOME|USER|PYTHON\w+|\w+_THREADS")


class Redactor:
    """secrets: Kubernetes Secrets, whose values are removed wherever they appear."""

    def __init__(self, secrets: Iterable[Mapping[str, Any]] = (), values: Iterable[str] = ()) -> None:
        secret_values = set(values)
        for secret in secrets:
            for encoded in (secret.get("data") or {}).values():
                secret_values |= {encoded, base64.b64decode(encoded).decode(errors="replace").strip()}
        long_enough = [value for value in secret_values if len(value) >= _SHORTEST_SECRET]
        self._values = sorted(long_enough, key=len, reverse=True)

    def text(self, text: str) -> str:
        for value in self._values:
            text = text.replace(value, REMOVED).replace(json.dumps(value)[1:-1], REMOVED)
        for pattern, replacement in _COMPILED:
            text = pattern.sub(replacement, text)
        return text

    def document(self, value: Any, name: str = "") -> Any:
        """Return a copy of an object without secrets. name: the key that has this value."""
        if isinstance(value, Mapping):
            kept = {
                key: item for key, item in value.items() if key not in ("managedFields", _COPY_OF_THE_OBJECT)
            }
            if name == "env" and "value" in kept and not _HARMLESS_VARIABLE.fullmatch(str(kept.get("name"))):
                kept["value"] = REMOVED
            return {key: self.document(item, key) for key, item in kept.items()}
        if isinstance(value, list | tuple):
            return [self.document(item, name) for item in value]
        if not isinstance(value, str):
            return value
        return REMOVED if _SECRET_NAME.search(name) else self.text(value)
