"""Serving a file, beside a plain aiohttp handler that streams it to disk and calls the predictor."""

from __future__ import annotations

import filecmp
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from tests.bench import figures, parts

_REQUESTS = 7
_SERVER = """
import asyncio, hashlib, pathlib, sys, tempfile
from aiohttp import web
from federation.serving import predictors, server

class Predictor:
    inputs, outputs = {"scan": ("FILE", [".bin"])}, {"mask": ("FILE", [".bin"])}

    def __call__(self, inputs, directory):
        with inputs["scan"].open("rb") as scan:
            (directory / "mask.bin").write_bytes(hashlib.file_digest(scan, "sha256").digest() * 2**15)
        return {"mask": directory / "mask.bin"}

async def plain(request):
    with tempfile.TemporaryDirectory() as place:
        scan = pathlib.Path(place, "scan.bin")
        with scan.open("wb") as file:
            async for chunk in request.content.iter_any():
                file.write(chunk)
        outputs = await asyncio.to_thread(Predictor(), {"scan": scan}, scan.parent)
        return web.Response(body=outputs["mask"].read_bytes())

async def main():
    if sys.argv[1] == "plain":
        app = web.Application()
        app.router.add_post("/v2/models/m/infer", plain)
        await (runner := web.AppRunner(app)).setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        address = f"127.0.0.1:{runner.addresses[0][1]}"
    else:
        model = server.LoadedModel("m", "1", "", predictors.Predictor(Predictor(), "bench"))
        address = await server.ModelServer(model).start("127.0.0.1", 0)
    print(address, flush=True)
    await asyncio.to_thread(sys.stdin.read)

asyncio.run(main())
"""
_SERVERS = {"plain": "a plain aiohttp handler", "hanse": "Hanse's model server"}


def _read_peak_bytes(pid: int) -> int:
    (line,) = (
        line for line in Path(f"/proc/{pid}/status").read_text().splitlines() if line.startswith("VmHWM")
    )
    return int(line.split()[1]) * 1024


def _send(address: str, scan: Path, mask: Path) -> float:
    """curl's --data-binary would first read the whole file into memory."""
    began = time.monotonic()
    command = ["curl", "-sSf", "--noproxy", "*", "-X", "POST", "-T", str(scan), "-o", str(mask)]
    subprocess.run([*command, f"http://{address}/v2/models/m/infer"], check=True)
    return time.monotonic() - began


def _compare(scan: Path) -> dict[str, tuple[float, int]]:
    """Return each server's median seconds and the growth of its peak memory. Their requests take turns."""
    pipes: dict[str, Any] = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with (
        subprocess.Popen([sys.executable, "-c", _SERVER, "plain"], **pipes) as plain,
        subprocess.Popen([sys.executable, "-c", _SERVER, "hanse"], **pipes) as hanse,
    ):
        servers = {"plain": plain, "hanse": hanse}
        addresses = {name: next(process.stdout or iter(())).strip() for name, process in servers.items()}
        idle_bytes = {name: _read_peak_bytes(process.pid) for name, process in servers.items()}
        seconds: dict[str, list[float]] = {name: [] for name in servers}
        for _ in range(_REQUESTS):
            for name, address in addresses.items():
                seconds[name].append(_send(address, scan, scan.with_name(name)))
        if not filecmp.cmp(scan.with_name("plain"), scan.with_name("hanse"), shallow=False):
            raise ValueError("the servers' answers differ")
        return {
            name: (statistics.median(seconds[name]), _read_peak_bytes(process.pid) - idle_bytes[name])
            for name, process in servers.items()
        }


def _measure(run: parts.Run) -> None:
    lines = []
    for megabytes in (2,) if run.quick else (2, 200):
        with run.step(f"{megabytes} MB") as directory:
            directory.mkdir()
            (directory / "scan").write_bytes(os.urandom(megabytes * 10**6))
            costs = _compare(directory / "scan")
            lines += [
                [
                    f"{_SERVERS[name]}, {megabytes} MB",
                    figures.duration(seconds),
                    f"{grown / figures.MB:.0f} MB",
                ]
                for name, (seconds, grown) in costs.items()
            ]
            if megabytes == 200:
                ratio = costs["hanse"][0] / costs["plain"][0]
                run.target("time for 200 MB, against the plain handler", 1.2, ratio, "times")
                run.target("memory that it adds", 50, costs["hanse"][1] / figures.MB, "MB")
    run.table(("a file in, and 1 MB out", "time", "added memory"), lines)


PART = parts.Part("file-serving", "Serving a file", 20, _measure)
