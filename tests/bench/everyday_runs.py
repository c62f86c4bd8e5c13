"""`hanse runs list` and `hanse ui` with many runs, next to a script that only parses their files."""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import statistics
import sys
from collections.abc import Iterator
from pathlib import Path

import aiohttp

from tests.bench import everyday_costs, hanse

_LIMIT = 2
_IDLE_SHARE = 0.01
_READ = """
import json, pathlib
for run in pathlib.Path("hanse-runs").iterdir():
    for name in ("status.json", "report.json"):
        json.loads((run / name).read_bytes())
"""


def _copy_run(original: Path, directory: Path, count: int) -> None:
    for number in range(count):
        copy = directory / "hanse-runs" / f"hospitals-20270101-{number:06}-1"
        shutil.copytree(original, copy, copy_function=os.link)


def _read_cpu_seconds(pid: int) -> float:
    """Unlike /proc/PID/stat, these files count nanoseconds."""
    threads = Path(f"/proc/{pid}/task").glob("*/schedstat")
    return sum(int(file.read_text().split()[0]) for file in threads) / 1e9


async def _time_page(directory: Path, count: int, idle_seconds: float) -> tuple[float, float]:
    """Return the CPU seconds until a browser has the list, and those while it then keeps the page open."""
    environment = everyday_costs.build_environment(directory) | {"KUBECONFIG": str(directory / "none")}
    words = (*everyday_costs.HANSE, "ui", "--no-browser", "-o", "json")
    command = await asyncio.create_subprocess_exec(
        sys.executable, *words, cwd=directory, env=environment, stdout=asyncio.subprocess.PIPE
    )
    assert command.stdout is not None
    try:
        address = json.loads(await command.stdout.readline())["address"]
        async with aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser:
            async with browser.get(address) as opened:
                api, query = opened.url.origin() / "api", opened.url.query
            async with browser.get(api / "trainings", params=query) as listing:
                if len((await listing.json())["trainings"]) != count:
                    raise hanse.BenchError(f"the page does not list {count} runs")
            started = _read_cpu_seconds(command.pid)
            async with browser.get(api / "changes", params=query):
                await asyncio.sleep(idle_seconds)
            return started, _read_cpu_seconds(command.pid) - started
    finally:
        command.terminate()
        await command.wait()


def compare(directory: Path, quick: bool) -> Iterator[everyday_costs.Comparison]:
    hanse_cli = (sys.executable, *everyday_costs.HANSE)
    everyday_costs.run_command(directory, *hanse_cli, "simulate", hanse.ROOT / "simulations" / "hospitals")
    (original,) = (directory / "hanse-runs").iterdir()
    few, many, times, idle_seconds = (2, 200, 1, 2) if quick else (10, 1000, 3, 10)
    commands = {"read": (sys.executable, "-c", _READ), "runs list": (*hanse_cli, "runs", "list")}
    seconds: dict[int, dict[str, float]] = {}
    for count in (few, many):
        _copy_run(original, place := directory / str(count), count)
        pages = [asyncio.run(_time_page(place, count, idle_seconds * (count == many))) for _ in range(times)]
        seconds[count] = everyday_costs.time_commands(place, commands, times)
        seconds[count]["ui"], seconds[count]["idle"] = map(statistics.median, zip(*pages, strict=True))
    for name in ("runs list", "ui"):
        for count, measured in seconds.items():
            job = f"`hanse {name}`, {count:,} runs"
            yield everyday_costs.Comparison(job, measured[name], measured["read"], _LIMIT)
        further, baseline = (seconds[many][key] - seconds[few][key] for key in (name, "read"))
        job = f"`hanse {name}`, the further {many - few:,} runs alone"
        yield everyday_costs.Comparison(job, further, baseline, _LIMIT)
    job = f"an idle `hanse ui` with {many:,} runs, against one busy core"
    yield everyday_costs.Comparison(job, seconds[many]["idle"], idle_seconds, _IDLE_SHARE)
