"""Asks a predictor that takes or returns files, one case at a time. Hanse never looks into such a file.

    class Segmenter:
        inputs = {"scan": ("FILE", [".nii.gz", ".nii"])}
        outputs = {"mask": ("FILE", [".nii.gz"]), "volume": "FP64"}

        def __call__(self, inputs, directory): ...

Each case has a private directory, which its caller removes. The predictor receives the path of a copy there,
so it cannot damage the original. It must return paths in that directory too, so that no request can make it
send one of the server's own files.
"""

from __future__ import annotations

import dataclasses
import os
import pathlib
from collections.abc import Mapping
from typing import Any

import numpy as np

from federation.serving import predictors, protocol


@dataclasses.dataclass(frozen=True)
class Answer:
    """A case's outputs, in the predictor's order: a path for each file, and an array for any other."""

    outputs: Mapping[str, Any]
    warnings: list[tuple[int, str]]


def find_extension(file: protocol.Tensor, name: str) -> str:
    """Return the longest declared extension that a file's name has, in any case; empty if it has none."""
    return max((text for text in file.extensions if name.lower().endswith(text)), key=len, default="")


def place_input(file: protocol.Tensor, directory: pathlib.Path, name: str = "") -> pathlib.Path:
    """Return where a case's file belongs.

    name: the original's, or only its extension; empty for the default one.

    Raises: protocol.InvalidRequest.
    """
    extension = find_extension(file, f".{name}") if name else file.extensions[0]
    if not extension:
        raise protocol.InvalidRequest(f"the model takes only files that end in {', '.join(file.extensions)}")
    return directory / f"input{extension}"


def ask(
    predictor: predictors.Predictor,
    file: pathlib.Path | None,
    further_inputs: protocol.Tensors,
    directory: pathlib.Path,
) -> Answer:
    """Call the predictor for one case. file: from `place_input`; None if it takes none.

    Raises: as `predictors.Predictor.__call__`.
    """
    tensors = dict(further_inputs)
    if predictor.file_input is not None and file is not None:
        if not file.stat().st_size:
            raise protocol.InvalidRequest("the file is empty", "the file is empty; choose another one")
        tensors[predictor.file_input.name] = np.array([file], object)
    place = directory / "outputs"
    place.mkdir()
    returned = predictor(tensors, place)
    if missing := [name for name in predictor.file_outputs if name not in returned]:
        raise protocol.InvalidAnswer(f"the predictor has not returned its output {missing[0]}")
    outputs = {
        name: _check_path(predictor.file_outputs[name], value, directory)
        if name in predictor.file_outputs
        else np.atleast_1d(value)
        for name, value in returned.items()
    }
    return Answer(outputs, list(predictor.warnings(tensors)))


def _check_path(output: protocol.Tensor, value: object, directory: pathlib.Path) -> pathlib.Path:
    path = pathlib.Path(value).resolve() if isinstance(value, str | os.PathLike) else None
    if path is None or not path.is_relative_to(directory.resolve()) or not path.is_file():
        raise protocol.InvalidAnswer(f"output {output.name} must be the path of a file in `directory`")
    if not find_extension(output, path.name):
        raise protocol.InvalidAnswer(f"output {output.name} must end in {', '.join(output.extensions)}")
    return path
