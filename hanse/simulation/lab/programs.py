"""Provides all programs that a lab runs, each from the first source that has it.

A lab needs a dozen programs, which the machine may lack. Kubernetes, etcd and the network programs come from
`KUBEBUILDER_ASSETS`, the cache, a verified download of the official release, a package of Debian or
conda-forge, or a build from the pinned Go modules, in that order. containerd and other host tools come from
this machine, an official release, or unpacked Debian packages.

    programs = ensure("1.36", print)
    programs.path("kubelet"), programs.environment
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from hanse.installation.distribution import cache, debian, processors
from hanse.simulation.lab import conda, download, gobuild, hosttools, packaged, releases
from hanse.simulation.lab.releases import Program

LOCK = "programs"
_STAMP = "made-from"
PACKAGED = "packaged"
"""The directory, in a group's, with the programs from packages. They are not of the pinned version."""


class ProgramsMissing(Exception):
    """A program is not available. The text consists of sentences that say what to do."""


@dataclass(frozen=True, slots=True)
class Programs:
    """The programs of one Kubernetes release, ready to run."""

    version: str
    """Such as `v1.36.3`."""
    bin: Path
    """The directory with all programs, to be put first in PATH."""
    cni: Path
    """The directory of the CNI plugins."""
    environment: Mapping[str, str]
    """Environment variables that the programs need: PATH."""

    def path(self, name: str) -> Path:
        """Return the path of the program with this name.

        Raises: KeyError if a lab has no such program.
        """
        for directory in (self.bin, self.cni):
            if (directory / name).exists():
                return directory / name
        raise KeyError(name)


def architecture() -> str:
    """Return this machine's architecture as named in official releases.

    Raises: ProgramsMissing.
    """
    try:
        return processors.architecture()
    except processors.Unsupported as error:
        raise ProgramsMissing(str(error)) from error


def ensure(minor: str, on_progress: cache.Progress, *, variables: Mapping[str, str] = os.environ) -> Programs:
    """Provide all programs for this Kubernetes minor version. Returns at once if all are in the cache.

    Raises: ProgramsMissing with a sentence for each missing program; ValueError for an unknown minor version.
    """
    release = releases.kubernetes(minor)
    arch = architecture()
    root = cache.directory(variables)
    needed = releases.programs(release, arch)
    installer = _Installer(root, variables, on_progress)
    paths = installer.installed(needed)
    tools = _on_machine(root, arch, variables)
    # Take the lock only if something is missing, because another process may hold it for a build of several
    # minutes.
    if len(paths) < len(needed) or any(
        set(package.names) - set(tools) for package in releases.host_tools(arch)
    ):
        with cache.locked(root, LOCK, on_progress):
            for directory in (root, *(root / group for group in {program.group for program in needed})):
                cache.remove_partial(directory)
            tools = _host_tools(root, arch, variables, on_progress)
            paths = installer.make(needed)
    directory, cni = root / f"v{release}-bin", root / f"v{release}-cni"
    for name, target in {**tools, **paths}.items():
        cache.link((cni if name in releases.CNI_PROGRAMS else directory) / name, target)
    cache.link(root / "bin" / "kubectl", paths["kubectl"])  # for users' PATH, whichever version the lab has
    path = f"{directory}:{variables.get('PATH', '')}:{hosttools.SYSTEM_PATH}".replace("::", ":")
    return Programs(f"v{release}", directory, cni, {"PATH": path})


def ensure_program(
    program: Program, on_progress: cache.Progress, *, variables: Mapping[str, str] = os.environ
) -> Path:
    """Return the path of a single program, such as one that only tests need. The first call obtains it.

    Raises: ProgramsMissing.
    """
    root = cache.directory(variables)
    installer = _Installer(root, variables, on_progress)
    if paths := installer.installed((program,)):
        return paths[program.name]
    # A lab must not wait for a build that it does not need. Some programs share a directory with the lab's.
    lock = LOCK if program.versioned or program.group == "network" else f"{LOCK}-{program.group}"
    with cache.locked(root, lock, on_progress):
        cache.remove_partial(root / program.group)
        return installer.make((program,))[program.name]


def lacking(minor: str, *, variables: Mapping[str, str] = os.environ) -> tuple[str, ...]:
    """Return the names of programs that `ensure` would have to download, build or unpack. Creates nothing.

    Raises: ProgramsMissing on an unsupported machine; ValueError for an unknown minor version.
    """
    arch = architecture()
    root = cache.directory(variables)
    needed = releases.programs(releases.kubernetes(minor), arch)
    available = {
        *_Installer(root, variables, lambda line: None).installed(needed),
        *_on_machine(root, arch, variables),
    }
    names = [program.name for program in needed]
    names += [name for tools in releases.host_tools(arch) for name in tools.names]
    return tuple(name for name in names if name not in available)


def quickest_minor(*, variables: Mapping[str, str] = os.environ) -> str:
    """Return the ready-made minor version of Kubernetes, or the newest if only that one is in the cache."""
    with contextlib.suppress(ProgramsMissing):
        for minor in (releases.READY_MADE, releases.NEWEST):
            if set(lacking(minor, variables=variables)).isdisjoint(releases.KUBERNETES_PROGRAMS):
                return minor
    return releases.READY_MADE


class _Installer:
    """Provides a list of programs. It remembers unreachable hosts and the Go toolchain for the whole run."""

    def __init__(self, root: Path, variables: Mapping[str, str], on_progress: cache.Progress) -> None:
        self._root = root
        self._variables = variables
        self._on_progress = on_progress
        self._unreachable: set[str] = set()
        self._go: Path | None = None
        self._ready_made: dict[str, Path | None] = {}
        """By release: the environment with the programs from conda-forge, None if they are not available."""

    def installed(self, needed: tuple[Program, ...]) -> dict[str, Path]:
        paths = {
            program.name: self._assets(program) or self._cached(program) or self._cached_package(program)
            for program in needed
        }
        return {name: path for name, path in paths.items() if path is not None}

    def make(self, needed: tuple[Program, ...]) -> dict[str, Path]:
        paths = self.installed(needed)
        left = [program for program in needed if program.name not in paths]
        if left and len(left) < len(needed):
            self._on_progress(f"{len(paths)} of {len(needed)} programs are in the cache")
        if not left:
            return paths
        home = self._root / left[0].group
        home.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix=cache.PARTIAL, dir=home) as scratch:
            unpacker = packaged.Unpacker(Path(scratch), self._root / "apt", self._variables)
            for number, program in enumerate(left, 1):
                self._on_progress(f"{number} of {len(left)}: {program.name}")
                paths[program.name], origin = self._obtain(program, unpacker, Path(scratch))
                self._on_progress(f"{program.name} is from {origin}")
        return paths

    def _obtain(self, program: Program, unpacker: packaged.Unpacker, scratch: Path) -> tuple[Path, str]:
        """Put a program into the cache. Return its path, and the first source that had it."""
        path = self._root / program.group / program.name
        if program.download and _official(path, program.download, self._unreachable, self._on_progress):
            origin = f"its release at {download.host(program.download)}"
        elif ready_made := self._of_kubernetes_packages(program, scratch):
            _copy(ready_made, path)
            origin = f"conda-forge's packages of Kubernetes {program.group}"
        elif program.packages and (in_package := unpacker.find(program.name, program.packages)):
            unpacked, origin = in_package
            path = path.parent / PACKAGED / program.name
            cache.remove_partial(path.parent)
            _copy(unpacked, path)
            _write_stamp(path, origin)
            return path, origin
        else:
            with cache.new_file(path, mode=0o755) as partial:
                self._build(program, partial)
            origin = "a build of its pinned Go modules"
        if not program.versioned:
            _write_stamp(path, source_digest(program))
        return path, origin

    def _assets(self, program: Program) -> Path | None:
        directory = self._variables.get("KUBEBUILDER_ASSETS")
        path = Path(directory) / program.name if directory else None
        if path is None or not os.access(path, os.X_OK):
            return None
        if program.is_of_kubernetes and not has_version(path, program.group):
            self._on_progress(f"{path} is not {program.group}; taking {program.name} from elsewhere")
            return None
        return path.resolve()

    def _cached(self, program: Program) -> Path | None:
        path = self._root / program.group / program.name
        if not os.access(path, os.X_OK):
            return None
        if program.versioned:
            return path
        try:
            current = stamp(path).read_text() == source_digest(program)
        except FileNotFoundError:
            current = False
        return path if current else None

    def _cached_package(self, program: Program) -> Path | None:
        path = self._root / program.group / PACKAGED / program.name
        if program.packages is None or not (os.access(path, os.X_OK) and stamp(path).exists()):
            return None
        return path if packaged.version(stamp(path).read_text()) >= program.packages.oldest else None

    def _of_kubernetes_packages(self, program: Program, scratch: Path) -> Path | None:
        """Return a program of Kubernetes from conda-forge's packages of this very release."""
        release = program.group.removeprefix("v")
        if not program.is_of_kubernetes or release not in releases.CONDA_PACKAGES:
            return None
        if release not in self._ready_made:
            requirements = [f"{package}={release}" for package in releases.CONDA_PACKAGES[release]]
            self._ready_made[release] = conda.install(requirements, scratch, self._variables)
        environment = self._ready_made[release]
        if environment is None or not (environment / "bin" / program.name).exists():
            return None
        return environment / "bin" / program.name

    def _build(self, program: Program, path: Path) -> None:
        try:
            if self._go is None:
                self._go = gobuild.toolchain(self._root, self._variables, self._on_progress)
            gobuild.build(program, self._go, path, self._on_progress)
        except gobuild.BuildFailed as failure:
            raise ProgramsMissing(f"{program.name} cannot be obtained: {failure}.") from failure


def has_version(program: Path, version: str) -> bool:
    """Whether this Kubernetes program has the same minor version as `version` (such as `v1.36.3`)."""
    arguments = {"kubectl": ["version", "--client"], "kubeadm": ["version"]}.get(program.name, ["--version"])
    try:
        done = subprocess.run([program, *arguments], capture_output=True, text=True)
    except OSError:
        return False
    return version.rpartition(".")[0] + "." in done.stdout


def source_digest(program: Program) -> str:
    """Return a digest of the sources and options from which a program is built."""
    return hashlib.sha256(gobuild.sources(program).encode()).hexdigest()


def stamp(path: Path) -> Path:
    """Return the file beside a program that contains this digest, or names the program's package."""
    return path.with_name(f"{path.name}.{_STAMP}")


def _write_stamp(path: Path, text: str) -> None:
    with cache.new_file(stamp(path)) as partial:
        partial.write_text(text)


def _copy(program: Path, path: Path) -> None:
    with cache.new_file(path, mode=0o755) as partial:
        shutil.copyfile(program, partial)


def _on_machine(root: Path, arch: str, variables: Mapping[str, str]) -> dict[str, Path]:
    """Return the host tools that already exist: this machine's own, and those in the cache."""
    paths: dict[str, Path] = {}
    # Skip the cache's own links, because a link to such a link would refer to itself.
    path = ":".join(
        directory for directory in variables.get("PATH", "").split(":") if not directory.startswith(str(root))
    )
    for tools in releases.host_tools(arch):
        for name in tools.names:
            cache_paths = (_release(tools, root) / name, root / f"host-{tools.package}" / "bin" / name)
            program = hosttools.on_machine(name, path) or next(
                (cached for cached in cache_paths if cached.exists()), None
            )
            if program is not None:
                paths[name] = program
    return paths


def _host_tools(
    root: Path, arch: str, variables: Mapping[str, str], on_progress: cache.Progress
) -> dict[str, Path]:
    """Return all host tools. Raises: ProgramsMissing."""
    paths = _on_machine(root, arch, variables)
    unreachable: set[str] = set()
    for tools in releases.host_tools(arch):
        for name, source in tools.downloads.items():
            path = _release(tools, root) / name
            if name not in paths and _official(path, source, unreachable, on_progress):
                paths[name] = path
    missing = [tools for tools in releases.host_tools(arch) if set(tools.names) - set(paths)]
    if not missing:
        return paths
    names = " ".join(tools.package for tools in missing)
    if not debian.available():
        raise ProgramsMissing(
            f"This machine lacks host tools that a lab needs; install the packages {names}."
        )
    try:
        unpacked = hosttools.unpack(missing, root, on_progress)
    except debian.PackagesMissing as failure:
        raise ProgramsMissing(f"This machine lacks {names}. {failure}") from failure
    broken = [name for name, path in unpacked.items() if not hosttools.can_start(path)]
    lacking = [name for tools in missing for name in tools.names if name not in {**paths, **unpacked}]
    if broken or lacking:
        raise ProgramsMissing(
            f"The tools {', '.join(broken + lacking)} do not work when unpacked; "
            f"install the packages {names}."
        )
    return {**unpacked, **paths}


def _release(tools: releases.HostTools, root: Path) -> Path:
    """Return the cache directory for the programs of an official release."""
    return root / f"{tools.package}-{tools.version}"


def _official(
    path: Path, source: releases.Download | None, unreachable: set[str], on_progress: cache.Progress
) -> bool:
    """Download a program, unless its host is unreachable. Return whether it was downloaded."""
    if source is None or download.host(source) in unreachable:
        return False
    try:
        with cache.new_file(path, mode=0o755) as partial:
            download.fetch(source, partial)
    except download.DownloadFailed as failure:
        if failure.unreachable:
            unreachable.add(download.host(source))
        on_progress(f"{failure}; taking {path.name} from elsewhere")
        return False
    return True
