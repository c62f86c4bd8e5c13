"""Lists the fields of a manifest's model, including nested ones."""

import typing
from collections.abc import Collection, Iterator
from typing import Any

import pydantic


def find_model(annotation: Any) -> type[pydantic.BaseModel] | None:
    if typing.get_origin(annotation) is None and isinstance(annotation, type):
        return annotation if issubclass(annotation, pydantic.BaseModel) else None
    return next(filter(None, map(find_model, typing.get_args(annotation))), None)


def list_fields(model: type[pydantic.BaseModel], path: str, whole: Collection[str] = ()) -> Iterator[str]:
    """Yield the dotted path of each innermost field. whole: the paths whose own fields are not listed."""
    for field in model.model_fields.values():
        name, inner = f"{path}.{field.alias}", find_model(field.annotation)
        yield from [name] if inner is None or name in whole else list_fields(inner, name, whole)
