"""Provides Debian's Python for aarch64, with the packages of Hanse's edge image, under QEMU's user mode.

Everything is unpacked into Hanse's cache and nothing is installed, so the machine needs no binfmt_misc.
"""

import hashlib
import os
import pathlib
import shlex
import subprocess
import sys

from hanse.apps.packages import image_locks
from hanse.installation.distribution import cache
from tools import debian

ROOT = pathlib.Path(__file__).parents[2]
PYTHON = "3.11"
"""That of Debian 12."""
SITE_PACKAGES = f"usr/local/lib/python{PYTHON}/dist-packages"
CPU = "cortex-a72"
"""That of a Raspberry Pi 4."""


def install_python(directory):
    """Write a program into this directory that starts the emulated Python with this checkout. Return it."""
    qemu, system = debian.program("qemu-aarch64-static", "qemu-user-static"), _unpack_system()
    program = directory / "python-aarch64"
    emulator = shlex.join([str(qemu), "-cpu", CPU, "-L", str(system)])
    program.write_text(
        "#!/bin/sh\n"
        # These may select kernels for x86.
        "unset OPENBLAS_CORETYPE OPENBLAS_L2_SIZE\n"
        f"export PYTHONPATH={shlex.quote(str(ROOT))}\n"
        # With this program as `sys.executable`, the child processes are emulated too.
        f'exec {emulator} -0 "$0" {shlex.quote(str(system / f"usr/bin/python{PYTHON}"))} "$@"\n'
    )
    program.chmod(0o755)
    return program


def _unpack_system():
    locks = [image_locks.select(ROOT / "requirements", part) for part in ("edge", "packages", "stores")]
    digest = hashlib.sha256("".join(locks).encode()).hexdigest()[:12]
    system = cache.directory(os.environ) / f"aarch64-{digest}"
    if not system.exists():
        with cache.new_directory(system) as partial:
            _unpack_debian(partial, f"python{PYTHON}", "libstdc++6", "libseccomp2")
            for lock in locks:
                _install_wheels(partial / SITE_PACKAGES, lock)
    return system


def _unpack_debian(system, *packages):
    """Unpack arm64 packages with their dependencies, by an apt that has lists and a cache of its own."""
    state = system / "apt"
    for name in ("lists", "archives"):
        (state / name / "partial").mkdir(parents=True)
    (state / "status").touch()
    settings = {
        "Dir::State": state,
        "Dir::State::status": state / "status",
        "Dir::Cache": state,
        "APT::Architecture": "arm64",
        "APT::Architectures": "arm64",
    }
    apt_get = ["apt-get", "-qq", *(f"-o{name}={value}" for name, value in settings.items())]
    subprocess.run([*apt_get, "update"], check=False)  # a source of this machine may have no arm64
    subprocess.run([*apt_get, "--download-only", "--no-install-recommends", "install", *packages], check=True)
    for package in (state / "archives").glob("*.deb"):
        subprocess.run(["dpkg-deb", "--extract", package, system], check=True)
    cache.remove(state)


def _install_wheels(target, lock):
    command = [
        sys.executable, "-m", "uv", "pip", "install", "--quiet", "--target", target,
        "--python", sys.executable, "--python-version", PYTHON, "--python-platform", "aarch64-manylinux_2_31",
        "--only-binary", ":all:", "--no-deps", "--require-hashes", "--compile-bytecode", "-r", "-",
    ]  # fmt: skip
    subprocess.run(command, input=lock, text=True, check=True)
