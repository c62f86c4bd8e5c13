"""Makes a virtual environment contain exactly the packages of a lock file. It takes little time if nothing
has changed.

The Makefile calls it before each command, with any installed Python. So it uses only the standard library,
and first prints an error if that Python is too old or too new.

    python3 tools/environment.py .venv base dev    # requirements/base.txt, then dev.txt, then hanse
"""

import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

if sys.version_info < (3, 11):  # noqa: UP036 - that is the point of it
    sys.exit(
        "Hanse needs Python 3.11 or newer, and {} is Python {}.{}. Name a newer one, for example: "
        "make PYTHON=python3.12".format(sys.executable, *sys.version_info[:2])
    )

if sys.version_info >= (3, 15):
    sys.exit(
        "Hanse's locks do not cover Python 3.15 yet, and {} is Python {}.{}. Name one of 3.11 "
        "to 3.14, for example: make PYTHON=python3.14".format(sys.executable, *sys.version_info[:2])
    )

ROOT = Path(__file__).resolve().parents[1]
# pip's own options that say where packages come from, and what uv calls them.
SOURCES = {
    "index-url": "UV_DEFAULT_INDEX",
    "extra-index-url": "UV_INDEX",
    "find-links": "UV_FIND_LINKS",
    "cert": "SSL_CERT_FILE",
}
PACKAGES = ("coordinator", "edge_agent", "federation", "hanse")
MAIN_UV = ROOT / ".venv" / "bin" / "uv"
PIP = ("-m", "pip", "install", "--quiet", "--disable-pip-version-check")


def digest(path):
    """SHA-256 over this file and the version of this Python, as hex."""
    return hashlib.sha256(repr(sys.version_info[:3]).encode() + path.read_bytes()).hexdigest()


def is_stamped(venv, name, want):
    """Whether the environment was brought to this state before, and nothing has changed since."""
    try:
        return (venv / "stamps" / name).read_text().strip() == want
    except OSError:
        return False


def stamp(venv, name, value):
    """Remember the state, as the last act of reaching it."""
    (venv / "stamps").mkdir(exist_ok=True)
    (venv / "stamps" / name).write_text(value + "\n")


def create(venv):
    """A new, empty environment at `venv`, unless one of this very Python is there; its python."""
    python = venv / "bin" / "python"
    try:
        probe = subprocess.run(
            [python, "-c", "import sys, pip; print(repr(sys.version_info[:3]))"],
            capture_output=True,
            text=True,
        )
        if probe.stdout.strip() == repr(sys.version_info[:3]):
            return python
    except OSError:
        pass
    print("setting up {} with Python {}.{}".format(venv.name, *sys.version_info[:2]), flush=True)
    if venv.is_dir():
        if any(venv.iterdir()) and not (venv / "pyvenv.cfg").exists():
            sys.exit(
                f"{venv} contains files but no virtual environment, so it is not replaced; choose another one"
            )
        shutil.rmtree(venv)
    if subprocess.run([sys.executable, "-m", "venv", venv]).returncode != 0:
        sys.exit(
            "This Python cannot create virtual environments. On Debian and Ubuntu, install the package "
            "python3-venv, or choose another Python: make PYTHON=/path/to/python3"
        )
    return python


def sources(python):
    """This machine's environment variables, with pip's configured sources of packages in uv's words."""
    variables = dict(os.environ)
    listed = subprocess.run([python, "-m", "pip", "config", "list"], capture_output=True, text=True).stdout
    for line in listed.splitlines():
        key, _, value = line.partition("=")
        name = SOURCES.get(key.rpartition(".")[2])
        if name and name not in os.environ:
            variables[name] = " ".join(value.strip("'\"").replace("\\n", " ").split())
    return variables


def installers(venv, python, lock):
    """Ways to install, best first: uv (from .venv, or from the lock itself) needs seconds, pip a minute."""
    uv = venv / "bin" / "uv"
    if not uv.exists() and MAIN_UV.exists():
        uv = MAIN_UV
    if not uv.exists():
        uv_requirement = re.search(r"^uv==(?:.*\\\n)+.*\n", lock.read_text(), re.MULTILINE)
        if uv_requirement:
            with tempfile.NamedTemporaryFile("w", suffix=".txt") as alone:
                alone.write(uv_requirement.group(0))
                alone.flush()
                subprocess.run([python, *PIP, "--require-hashes", "--no-deps", "-r", alone.name])
    if uv.exists():
        yield "uv", [uv, "pip", "install", "--quiet", "--python", python], sources(python)
    yield "pip", [python, *PIP], None


def compile_modules(python, *directories):
    """Compile what has changed below these directories, where a setting keeps Python from storing what it
    compiles.

    Otherwise each process of a simulation or a test would compile a thousand modules, which takes 3 s.
    """
    if sys.dont_write_bytecode:
        command = [python, "-m", "compileall", "-q", "-j", "0", *directories]
        # Its exit status counts templates, which are no modules.
        subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def main():
    """Bring the environment named first to the locks named after it."""
    venv = ROOT / sys.argv[1]
    for name in sys.argv[2:]:
        lock = ROOT / "requirements" / (name + ".txt")
        want = digest(lock)
        if is_stamped(venv, name, want):
            continue
        python = create(venv)
        print(f"installing requirements/{name}.txt (exact versions, checked by hash)", flush=True)
        for tool, command, variables in installers(venv, python, lock):
            if subprocess.run([*command, "--require-hashes", "-r", lock], env=variables).returncode == 0:
                break
            print(f"{tool} could not install them", file=sys.stderr, flush=True)
        else:
            sys.exit(
                f"The packages of requirements/{name}.txt could not be installed; the lines above have the "
                "reason. Correct it, and run the same command again: it continues where it stopped."
            )
        compile_modules(python, *venv.glob("lib/python3*/site-packages"))
        stamp(venv, name, want)
    want = digest(ROOT / "pyproject.toml") + digest(ROOT / "federation/system/version.py")
    if not is_stamped(venv, "hanse", want):
        command = [create(venv), *PIP, "--no-index", "--no-deps", "--no-build-isolation", "-e", ROOT]
        if subprocess.run(command).returncode != 0:
            sys.exit(
                "Hanse itself could not be installed from this directory; the lines above have the reason."
            )
        stamp(venv, "hanse", want)
    compile_modules(venv / "bin" / "python", *(ROOT / name for name in PACKAGES))


if __name__ == "__main__":
    main()
