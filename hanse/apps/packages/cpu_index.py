"""Gives a new project PyTorch's builds for CPUs, and says what its first run costs.

On Linux, torch from PyPI brings the libraries for CUDA, also to a machine without a GPU. The builds without
them are on an index of their own. `cpu_builds` takes them from the index that an app names.
"""

from __future__ import annotations

import json
import os
import re
import sys
import tomllib
from pathlib import Path

from federation.apps import config, errors
from federation.apps import lock as locks
from hanse.apps.packages import cpu_builds, environments, indexes, needs
from hanse.apps.signatures import signature_files
from hanse.common.session import event_loop

VARIABLE = "HANSE_CPU_INDEX"
"""The URL of the index that new projects name; empty for none."""

ANSWER_SECONDS = 3.0

_SMALL, _WITH_CUDA = "about 0.2 GB, and fills 1 GB of disk", "about 3 GB, and fills 9 GB of disk"
_TABLE = re.compile(r"^\[tool\.hanse\][ \t]*(#.*)?$", re.MULTILINE)


def adopt(app: Path) -> str:
    """Name the index in a new app that needs torch, if the index answers.

    Return a sentence about the first run; empty for an app without torch.
    """
    try:
        app_needs = needs.read(app)
    except (errors.AppError, OSError):  # its first run explains that
        return ""
    if not any(requirement.name in cpu_builds.TORCH for requirement in app_needs.requirements):
        return ""
    if os.path.lexists(app / locks.FILE) or signature_files.of_app(app) or app_needs.has_sources:
        return ""  # its author has chosen its packages
    url = app_needs.cpu_index
    if not url and (url := _candidate(app, app_needs)) and not (_answers(url) and _write(app, url)):
        return _cost(app, "", failed_url=url)
    return _cost(app, url)


def _candidate(app: Path, app_needs: needs.Needs) -> str:
    """Return the index to try. Whoever has replaced PyPI, as by a company's mirror, wants no other host."""
    if VARIABLE in os.environ:
        return os.environ[VARIABLE]
    settings = indexes.uv_settings(app, app_needs.uv, os.environ)
    return "" if indexes.replaces_pypi(os.environ, settings) else cpu_builds.PYTORCH_INDEX


def _answers(url: str) -> bool:
    """Return whether the index lists a build of torch for CPUs."""
    import aiohttp  # importing it takes a fifth of a second

    from federation import http_requests

    async def ask() -> bool:
        page = f"{url.rstrip('/')}/torch/"
        async with (
            aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=ANSWER_SECONDS)) as session,
            session.get(page, proxy=http_requests.proxy_for(page, os.environ)) as response,
        ):
            content = await http_requests.read(response, 16 * 1024 * 1024)
        return response.status == 200 and re.search(rb"(\+|%2B)cpu-", content) is not None

    try:
        return event_loop.in_thread(ask())
    except (aiohttp.ClientError, TimeoutError, ValueError):
        return False


def _write(app: Path, url: str) -> bool:
    """Add the setting, and leave the file's other lines as they are. Return whether its form allows that."""
    file = app / config.PROJECT_FILE
    text = file.read_text(encoding="utf-8")
    line = f"{needs.CPU_INDEX} = {json.dumps(url)}  # torch for machines without a GPU"
    changed, count = _TABLE.subn(lambda table: f"{table[0]}\n{line}", text, count=1)
    if not count:
        changed = f"{text.rstrip()}\n\n[tool.hanse]\n{line}\n"
    try:
        tomllib.loads(changed)
    except tomllib.TOMLDecodeError:  # it defines the table in another way
        return False
    file.write_text(changed, encoding="utf-8")
    return True


def _cost(app: Path, url: str, failed_url: str = "") -> str:
    file = app / config.PROJECT_FILE
    if "torch" in environments.this_machine().packages:
        cost = "torch is installed here"
    elif sys.platform != "linux" or (url and not environments.has_gpu()):
        cost = f"for torch, the first run fetches {_SMALL}"
    else:
        cost = f"for torch with CUDA, the first run fetches {_WITH_CUDA}"
    if url:
        return (
            f"{cost}; machines without a GPU take its build for CPUs from {url} ({needs.CPU_INDEX} in {file})"
        )
    cause = f"{failed_url} was not usable. " if failed_url else ""
    setting = f'{needs.CPU_INDEX} = "{failed_url or cpu_builds.PYTORCH_INDEX}"'
    return (
        f"{cost}. {cause}Where you reach it, add {setting} to [tool.hanse] in {file}; Linux without a GPU "
        "then fetches 0.2 GB instead of 3 GB"
    )
