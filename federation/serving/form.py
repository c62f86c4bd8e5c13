"""The page with which people try a model. `hanse serve` has it; the servers on clusters do not."""

from __future__ import annotations

import functools
import json
from pathlib import Path
from typing import Any

from aiohttp import web

from federation.analytics.reader import notation
from federation.serving import predictors, protocol, request_limits

_STATIC = Path(__file__).with_name("static")
_FILES = {"/": "form.html", "/form.js": "form.js", "/form.css": "form.css"}
_HEADERS = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; "
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-cache",
}


def routes(
    name: str, version: str, predictor: predictors.Predictor, limits: request_limits.Limits
) -> list[web.RouteDef]:
    async def describe(_: web.Request) -> web.Response:
        about = {"name": name, "version": version, "description": predictor.description}
        downloads = {name: tensor.extensions[0] for name, tensor in predictor.file_outputs.items()}
        return web.json_response(
            {**about, "fields": _fields(predictor), "downloads": downloads, "maximumBytes": limits.body_bytes}
        )

    files = (web.get(path, functools.partial(_file, file)) for path, file in _FILES.items())
    return [*files, web.get("/form.json", describe)]


async def _file(name: str, _: web.Request) -> web.StreamResponse:
    return web.FileResponse(_STATIC / name, headers=_HEADERS)


def _fields(predictor: predictors.Predictor) -> list[dict[str, Any]]:
    fields = []
    for tensor in predictor.inputs:
        values, is_single = predictor.example_of(tensor), tensor.shape in ((-1,), (1,), ())
        example: object = ""
        if values is not None and values.size:
            example = values.item(0) if is_single else values.tolist()
        if isinstance(example, bytes):
            example = example.decode(errors="replace")
        fields.append(
            {
                **tensor.metadata(),
                "extensions": tensor.extensions,
                "isSingle": is_single,
                "isOptional": tensor.name in predictor.optional,
                "unit": predictor.units.get(tensor.name, ""),
                "choices": predictor.choices.get(tensor.name, []),
                "words": _list_words(tensor) if predictor.table is None else {},
                "example": example if isinstance(example, str) else json.dumps(example, default=str),
            }
        )
    return fields


def _list_words(tensor: protocol.Tensor) -> dict[str, str | None]:
    """Return what the page sends for each word that `hanse predict` reads; None if the input cannot take it.

    The server itself refuses these words, because in a program's request they are more likely a mistake.
    """
    if tensor.data_type == protocol.BYTES:
        return {}
    gap = "nan" if protocol.DATA_TYPES[tensor.data_type].kind == "f" else None
    booleans = {word: str(number) for word, number in protocol.BOOLEANS.items()}
    return {**dict.fromkeys(sorted(notation.GAPS - {""}), gap), **booleans}
