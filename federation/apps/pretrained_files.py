"""Makes a directory of results one that Hugging Face's libraries load.

A ServerApp writes a model's configuration and tokenizer into DIRECTORY, as `federation.pretrained.save` does.
These libraries want them beside the weights, and peft wants the weights under another name. Hard links give
the files these second names, and need no room.

    RESULTS/model.safetensors                       also as RESULTS/adapter_model.safetensors, for an adapter
    RESULTS/files/pretrained/adapter_config.json    also as RESULTS/adapter_config.json
"""

from __future__ import annotations

import filecmp
import os
import re
import shutil
from pathlib import Path
from typing import Final

from federation.apps import written_files

DIRECTORY: Final = "pretrained"
MODEL: Final = "model.safetensors"

_ADAPTER_CONFIGURATION, _ADAPTER_MODEL = "adapter_config.json", "adapter_model.safetensors"
_OF_A_MODEL: Final = re.compile(
    r"(\w+_)?config\.json|(tokenizer|vocab|merges|added_tokens|special_tokens_map|normalizer)\.(json|txt)"
    r"|\w[\w.]*\.model|bpe\.codes|chat_template\.(jinja|json)|base_model\.safetensors"
    r"|model\.safetensors\.index\.json"
)
"""The directory may be a user's own, so a hub cannot put a file of any name there."""


def expose(results: Path) -> list[str]:
    """Give the files their second names. Return the names that other files have already. Raises: OSError."""
    taken = []
    for second_name, file in _list_links(results).items():
        if not os.path.lexists(second_name):
            try:
                second_name.hardlink_to(file)
            except OSError:  # some file systems, such as exFAT, have no links
                shutil.copyfile(file, second_name)
        elif not _is_same(second_name, file):
            taken.append(second_name.name)
    return taken


def describe_taken(results: Path, names: list[str]) -> list[str]:
    """Return a warning if `expose` has found other files under these names."""
    if not names:
        return []
    return [
        f"{results} already has another {', '.join(names)}, so from_pretrained would not load this model "
        "from it; choose an empty directory"
    ]


def withdraw(results: Path) -> None:
    """Remove the second names, before the model or its files are replaced. Raises: OSError."""
    for second_name, file in _list_links(results).items():
        if _is_same(second_name, file):
            second_name.unlink()


def are_in(results: Path) -> bool:
    return bool(_list_links(results))


def _is_same(second_name: Path, file: Path) -> bool:
    return second_name.is_file() and (
        second_name.samefile(file) or filecmp.cmp(second_name, file, shallow=False)
    )


def _list_links(results: Path) -> dict[Path, Path]:
    source, model = results / written_files.DIRECTORY / DIRECTORY, results / MODEL
    if not source.is_dir() or not model.is_file():
        return {}
    files = (file for file in sorted(source.iterdir()) if file.is_file() and not file.is_symlink())
    links = {results / file.name: file for file in files if _OF_A_MODEL.fullmatch(file.name)}
    if results / _ADAPTER_CONFIGURATION in links:
        links[results / _ADAPTER_MODEL] = model
    return links
