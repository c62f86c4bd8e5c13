"""Where a lab's programs come from: assets before the cache, the cache before anything slow."""

from __future__ import annotations

import dataclasses
import subprocess
from pathlib import Path

import pytest

from hanse.installation.distribution import debian
from hanse.simulation.lab import conda, gobuild, hosttools, programs, releases

RELEASE = releases.KUBERNETES["1.36"]


def script(path: Path, says: str = "") -> Path:
    """A small program that prints this text."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\necho '{says}'\n")
    path.chmod(0o755)
    return path


@pytest.fixture
def filled(tmp_path: Path) -> dict[str, str]:
    """A cache with every program and a PATH with every host tool."""
    root = tmp_path / "cache" / "hanse" / "lab"
    for program in releases.programs(RELEASE, programs.architecture()):
        path = script(root / program.group / program.name, f"cached {program.group}")
        if not program.versioned:
            programs.stamp(path).write_text(programs.source_digest(program))
    for tools in releases.host_tools(programs.architecture()):
        for name in tools.names:
            script(tmp_path / "host" / name)
    return {"XDG_CACHE_HOME": str(tmp_path / "cache"), "PATH": str(tmp_path / "host")}


@pytest.mark.linux
def test_with_a_full_cache_nothing_is_said_or_made(filled: dict[str, str]) -> None:
    """Every program is in one directory, the CNI plugins in another, and PATH begins with the first."""
    progress: list[str] = []
    installed = programs.ensure("1.36", progress.append, variables=filled)
    assert progress == []
    assert installed.version == f"v{RELEASE}"
    assert installed.environment["PATH"].startswith(f"{installed.bin}:")
    for name in (
        *releases.KUBERNETES_PROGRAMS,
        "etcd",
        "containerd",
        "containerd-shim-runc-v2",
        "ctr",
        "runc",
        "iptables",
        "nft",
    ):
        assert installed.path(name).parent == installed.bin
        assert installed.path(name).exists()
    for name in releases.CNI_PROGRAMS:
        assert installed.path(name).parent == installed.cni
    assert (installed.bin.parent / "bin" / "kubectl").resolve() == installed.path("kubectl").resolve()
    with pytest.raises(KeyError):
        installed.path("minikube")


@pytest.mark.linux
def test_what_would_have_to_be_made_is_known_before(filled: dict[str, str], tmp_path: Path) -> None:
    """Nothing with a full cache; a removed program and an outdated one by name; and asking makes nothing."""
    assert programs.lacking("1.36", variables=filled) == ()
    root = tmp_path / "cache" / "hanse" / "lab"
    (root / f"v{RELEASE}" / "kubelet").unlink()
    changed = next(p for p in releases.programs(RELEASE, programs.architecture()) if not p.versioned)
    programs.stamp(root / changed.group / changed.name).write_text("of other sources")
    assert set(programs.lacking("1.36", variables=filled)) == {"kubelet", changed.name}
    empty = {"XDG_CACHE_HOME": str(tmp_path / "none"), "PATH": ""}
    assert {"kubelet", "etcd"} < set(programs.lacking("1.36", variables=empty))
    assert not (tmp_path / "none").exists()


@pytest.mark.linux
def test_its_own_environment_does_not_lead_it_in_a_circle(filled: dict[str, str]) -> None:
    """Called again with PATH as it gave it, the links still lead to the real tools."""
    first = programs.ensure("1.36", print, variables=filled)
    again = programs.ensure("1.36", print, variables={**filled, **first.environment})
    assert again.path("runc").resolve() == Path(filled["PATH"]) / "runc"


@pytest.mark.linux
def test_assets_come_first_when_they_are_of_the_right_version(filled: dict[str, str], tmp_path: Path) -> None:
    """What envtest uses is taken; a program of another minor is left aside with a word on it."""
    assets = tmp_path / "assets"
    script(assets / "kube-apiserver", "Kubernetes v1.36.0")
    script(assets / "kubelet", "Kubernetes v1.34.1")
    script(assets / "etcd", "etcd Version: 3.6.1")
    progress: list[str] = []
    installed = programs.ensure(
        "1.36", progress.append, variables={**filled, "KUBEBUILDER_ASSETS": str(assets)}
    )
    assert installed.path("kube-apiserver").resolve() == assets / "kube-apiserver"
    assert installed.path("etcd").resolve() == assets / "etcd"
    assert installed.path("kubelet").resolve().parent.name == f"v{RELEASE}"
    assert progress == [f"{assets / 'kubelet'} is not v{RELEASE}; taking kubelet from elsewhere"]


@pytest.mark.linux
def test_conda_forge_has_a_ready_made_release(filled: dict[str, str], tmp_path: Path) -> None:
    """A package manager on PATH installs it where the official host cannot be reached; nothing else stays."""
    release = releases.KUBERNETES[releases.READY_MADE]
    micromamba = tmp_path / "host" / "micromamba"
    micromamba.write_text(
        """#!/bin/sh
case "$*" in *--channel\\ conda-forge*kubernetes-server=1*) ;; *) exit 1 ;; esac
while [ "$1" != --prefix ]; do shift; done
/bin/mkdir -p "$2/bin"
for name in kube-apiserver kubelet kubeadm; do echo "of conda-forge" > "$2/bin/$name"; done
"""
    )
    micromamba.chmod(0o755)
    kubeadm = dataclasses.replace(releases.kubeadm(release, "amd64"), download=None)
    assert programs.ensure_program(kubeadm, print, variables=filled).read_text() == "of conda-forge\n"
    assert conda.install([f"kubernetes-server={release}"], tmp_path, {"PATH": ""}) is None


APT_GET = """#!/bin/sh
for name; do :; done
echo "$name" >> {root}/downloads
[ "$name" != update ] && /bin/cp {root}/"$name".deb .
"""
MICROMAMBA = """#!/bin/sh
case "$*" in *'etcd>=3.4') ;; *) exit 1 ;; esac
while [ "$1" != --prefix ]; do shift; done
/bin/mkdir -p "$2/bin" "$2/conda-meta"
echo "of conda-forge" > "$2/bin/etcd"
echo '{"name": "etcd", "version": "3.4.16"}' > "$2/conda-meta/etcd-3.4.16-0.json"
"""


class Sources:
    """A machine whose apt-get has the packages that a test publishes, and that has no way to build."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.progress: list[str] = []
        self.variables = {"XDG_CACHE_HOME": str(root / "cache"), "PATH": str(root / "bin")}
        for name, text in {"apt-get": APT_GET.format(root=root), "micromamba": MICROMAMBA}.items():
            script(root / "bin" / name).write_text(text)
        script(root / "bin" / "go").write_text('#!/bin/sh\necho "go version go1.99"\n[ "$1" = version ]\n')

    def publish(self, package: str, version: str, *files: str) -> None:
        tree = self.root / f"tree-{package}"
        for file in files:
            script(tree / file, "of Debian")
        (tree / "DEBIAN").mkdir(mode=0o755)
        fields = {"Package": package, "Version": version, "Architecture": "all"}
        fields |= {"Maintainer": "a test", "Description": "a test's"}
        (tree / "DEBIAN" / "control").write_text("".join(f"{key}: {fields[key]}\n" for key in fields))
        (tree / "DEBIAN").chmod(0o755)  # whatever the umask is
        subprocess.run(["dpkg-deb", "--build", tree, self.root / f"{package}.deb"], check=True)

    def obtain(self, name: str, minor: str = releases.READY_MADE) -> str:
        """Return the text of a program whose official release cannot be reached."""
        (program,) = (p for p in releases.programs(releases.kubernetes(minor), "amd64") if p.name == name)
        unreachable = dataclasses.replace(program, download=None)
        return programs.ensure_program(
            unreachable, self.progress.append, variables=self.variables
        ).read_text()


@pytest.fixture
def sources(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Sources:
    if not debian.available():
        pytest.skip("this machine cannot unpack Debian packages")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=":")
    return Sources(tmp_path)


@pytest.mark.linux
def test_a_package_comes_before_a_build_and_is_named(sources: Sources) -> None:
    sources.publish("etcd-server", "3.4.23-4+b4", "usr/bin/etcd")
    sources.publish("containernetworking-plugins", "1:1.1.1+ds1-3", "usr/lib/cni/bridge")
    for _ in range(2):
        assert "of Debian" in sources.obtain("etcd")
        assert "of Debian" in sources.obtain("bridge")
    assert [line for line in sources.progress if " is from " in line] == [
        "etcd is from Debian's package etcd-server 3.4.23-4+b4",
        "bridge is from Debian's package containernetworking-plugins 1:1.1.1+ds1-3",
    ]
    assert (sources.root / "downloads").read_text() == "etcd-server\ncontainernetworking-plugins\n"


@pytest.mark.linux
def test_a_package_that_is_too_old_is_passed_over(sources: Sources) -> None:
    """Also if it is in the cache for an older Kubernetes."""
    sources.publish("etcd-server", "3.3.25+dfsg-7", "usr/bin/etcd")
    assert "of conda-forge" in sources.obtain("etcd")
    assert sources.progress[-1] == "etcd is from conda-forge's package etcd 3.4.16"
    with pytest.raises(programs.ProgramsMissing, match="go build"):
        sources.obtain("etcd", releases.NEWEST)


@pytest.mark.linux
def test_a_program_that_was_built_earlier_stays_in_use(sources: Sources, filled: dict[str, str]) -> None:
    sources.publish("etcd-server", "3.4.23-4", "usr/bin/etcd")
    assert "cached network" in sources.obtain("etcd")
    assert sources.progress == []


@pytest.mark.linux
def test_an_unknown_minor_is_refused(filled: dict[str, str]) -> None:
    """Before anything is touched."""
    with pytest.raises(ValueError, match=r"choose 1\.37"):
        programs.ensure("1.12", print, variables=filled)


def test_a_build_does_not_depend_on_who_builds() -> None:
    """Fixed flags, go.sum as it is, no C compiler."""
    program = next(p for p in releases.programs(RELEASE, "amd64") if p.name == "kubelet")
    variables = gobuild.environment({"GOFLAGS": "-mod=mod", "CGO_ENABLED": "1", "HOME": "/h"})
    assert variables["GOFLAGS"] == "-mod=readonly -buildvcs=false"
    assert variables["CGO_ENABLED"] == "0"
    assert variables["HOME"] == "/h"
    command = gobuild.command(Path("/go"), program, Path("/out"))
    assert command[-3:] == ["-o", "/out", "k8s.io/kubernetes/cmd/kubelet"]
    assert f"gitVersion=v{RELEASE}" in command[command.index("-ldflags") + 1]


@pytest.mark.parametrize(
    ("text", "want"),
    [("go version go1.26.8 linux/amd64", (1, 26)), ("go version go1.27rc1 linux/amd64", (1, 27)), ("", None)],
)
def test_a_go_version_is_read(text: str, want: tuple[int, int] | None) -> None:
    """Releases and candidates."""
    assert gobuild.version(text) == want


def test_a_build_that_fails_says_why(tmp_path: Path) -> None:
    """The compiler's last lines are in the message."""
    go = tmp_path / "go"
    go.write_text("#!/bin/sh\necho 'tools.go:3: no such package' >&2\nexit 1\n")
    go.chmod(0o755)
    program = next(p for p in releases.programs(RELEASE, "amd64") if p.name == "etcd")
    with pytest.raises(gobuild.BuildFailed, match="no such package"):
        gobuild.build(program, go, tmp_path / "etcd", print)


def test_an_unpacked_tool_is_started_with_its_own_libraries(tmp_path: Path) -> None:
    """Its caller needs no environment; paths may hold spaces."""
    program = tmp_path / "a b" / "iptables"
    program.parent.mkdir()
    program.write_text('#!/bin/sh\necho "$LD_LIBRARY_PATH $XTABLES_LIBDIR $*"\n')
    program.chmod(0o755)
    start = tmp_path / "start"
    start.write_text(hosttools.launcher(program, [Path("/l 1"), Path("/l2")], Path("/x")))
    start.chmod(0o755)
    done = subprocess.run([start, "-L", "a b"], capture_output=True, text=True, env={"PATH": "/usr/bin:/bin"})
    assert done.stdout == "/l 1:/l2 /x -L a b\n"


def test_the_packages_that_others_need_are_read_from_apt() -> None:
    """Indented lines are relations, angle brackets are names without a package."""
    text = "iptables\n  Depends: libip4tc2\n  Depends: netbase\nlibip4tc2\nlibstdc++6\n<debconf-2.0>\n"
    assert debian.parse_closure(f"{text}\nlibc6:i386\n") == {"iptables", "libip4tc2", "libstdc++6"}
