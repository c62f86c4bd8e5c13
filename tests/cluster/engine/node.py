"""A node image for kind, made without a registry: Debian packages, the lab's programs, and a small `init`.

The control plane's images are one layer with every program, under the names that kubeadm asks for. They are
unpacked here once, and not in each node.
"""

from __future__ import annotations

import hashlib
import shutil
import subprocess
import time
from pathlib import Path

from hanse.installation.distribution import cache, debian
from hanse.installation.distribution.images import archive as images
from hanse.simulation.lab import programs, releases
from hanse.simulation.lab.bare import components

RECIPE = 3
"""Raised when the image is made in another way, so that a cached one is made again."""
FILES = Path(__file__).with_name("files")
CHANGES = ("--change", 'ENTRYPOINT ["/hanse/init"]', "--change", "ENV container=docker")
PACKAGES = (
    "base-files", "base-passwd", "bash", "ca-certificates", "conntrack", "containerd", "coreutils",
    "ethtool", "findutils", "grep", "gzip", "hostname", "iproute2", "iptables", "kmod", "libc-bin", "mawk",
    "mount", "nftables", "procps", "runc", "sed", "socat", "tar", "util-linux",
)  # fmt: skip
NOT_NEEDED = (
    "*elogind*", "cdebconf", "debconf", "dpkg", "install-info", "libdb5*", "libdebian-installer4",
    "libgdbm*", "libnewt*",
    "libperl*", "libslang2", "libtextwrap1", "openssl", "perl*",
)  # fmt: skip
CONTROL_PLANE = (
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-network-policies",
    "kube-proxy",
    "kube-scheduler",
)
OWN = ("hanse.dev/node/pause:1", "hanse.dev/node/policies:1")
CONTAINERD = """version = 2
root = "{root}"
state = "{state}"
disabled_plugins = ["io.containerd.grpc.v1.cri"]
[grpc]
address = "{state}/socket"
"""


def archive(root: Path, installed: programs.Programs, kubeadm: Path, print_step: cache.Progress) -> Path:
    """Return the image's root file system as a tar file; it is made at the first call.

    The caller holds the lock of `root`. Raises: debian.PackagesMissing.
    """
    files = b"".join(path.read_bytes() for path in sorted(FILES.rglob("*")) if path.is_file())
    made_from = repr((RECIPE, installed.version, PACKAGES, NOT_NEEDED)).encode() + files
    key = hashlib.sha256(made_from).hexdigest()[:16]
    directory = root / f"node-{key}"
    if not directory.exists():
        print_step("making a node image for kind")
        with cache.new_directory(directory) as partial:
            node = partial / "root"
            names = debian.closure(PACKAGES, NOT_NEEDED, root / "apt")
            packages = debian.download(names, partial / "packages", root / "apt")
            debian.unpack(packages, node)
            _settle(node)
            _add_images(partial, node, installed, kubeadm)
            for name in ("kubelet", "kubectl"):
                shutil.copy(installed.path(name).resolve(), node / "usr/bin" / name)
            for name in releases.CNI_PROGRAMS:
                shutil.copy(installed.path(name).resolve(), node / "opt/cni/bin" / name)
            shutil.copy(kubeadm, node / "hanse/kubeadm")
            (node / "kind/version").write_text(installed.version)
            subprocess.run(["tar", "-C", node, "-cf", partial / "node.tar", "."], check=True)
            for left in partial.iterdir():
                if left.is_dir():
                    shutil.rmtree(left)
                elif left.name != "node.tar":
                    left.unlink()
    return directory / "node.tar"


def _settle(node: Path) -> None:
    """Do what the packages' scripts would have done, and add this node's own files."""
    for name in ("bin", "sbin", "lib", "lib64"):
        (node / "usr" / name).mkdir(exist_ok=True)
        if (node / name).is_dir():
            copy = ("cp", "--archive", "--remove-destination", f"{node / name}/.", node / "usr" / name)
            subprocess.run(copy, check=True)
            shutil.rmtree(node / name)
        (node / name).symlink_to(f"usr/{name}")
    for name in ("doc", "info", "lintian", "locale", "man"):
        shutil.rmtree(node / "usr/share" / name, ignore_errors=True)
    links = {
        f"sbin/{family}{kind}": "xtables-nft-multi"
        for family in ("iptables", "ip6tables")
        for kind in ("", "-save", "-restore")
    }
    for link, target in {**links, "bin/awk": "mawk", "bin/sh": "bash"}.items():
        (node / "usr" / link).unlink(missing_ok=True)
        (node / "usr" / link).symlink_to(target)
    for name in ("passwd", "group"):
        shutil.copy(node / f"usr/share/base-passwd/{name}.master", node / "etc" / name)
    (node / "etc/nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files dns\n")
    places = {
        "containerd.toml": "etc/containerd/config.toml", "init": "hanse/init",
        "kubeadm": "usr/bin/kubeadm", "manifests": "kind/manifests", "patches": "hanse/patches",
        "pods.conflist": "etc/cni/net.d/10-pods.conflist",
    }  # fmt: skip
    for source, target in places.items():
        (node / target).parent.mkdir(parents=True, exist_ok=True)
        if (FILES / source).is_dir():
            shutil.copytree(FILES / source, node / target)
        else:
            shutil.copy(FILES / source, node / target)
    empty = (
        "dev", "etc/kubernetes/kubelet.conf.d", "etc/kubernetes/manifests", "opt/cni/bin", "proc", "run",
        "sys", "tmp", "var/lib",
    )  # fmt: skip
    for name in empty:
        (node / name).mkdir(parents=True, exist_ok=True)
    (node / "tmp").chmod(0o1777)


def _add_images(partial: Path, node: Path, installed: programs.Programs, kubeadm: Path) -> None:
    """Put the control plane's images where `init` finds them."""
    command = [kubeadm, "config", "images", "list", "--kubernetes-version", installed.version]
    listed = subprocess.run(command, capture_output=True, text=True, check=True).stdout.split()
    layer = partial / "layer"
    shutil.copytree(
        node / "usr",
        layer / "usr",
        symlinks=True,
        ignore=shutil.ignore_patterns("containerd*", "ctr", "runc"),
    )
    for name in ("bin", "sbin", "lib", "lib64"):
        (layer / name).symlink_to(f"usr/{name}")
    shutil.copytree(
        node / "etc",
        layer / "etc",
        symlinks=True,
        ignore=shutil.ignore_patterns("cni", "containerd", "kubernetes"),
    )
    (layer / "usr/local/bin").mkdir(parents=True, exist_ok=True)
    for name in CONTROL_PLANE:  # kubeadm's pods name this directory
        shutil.copy(installed.path(name).resolve(), layer / "usr/local/bin" / name)
    tar = partial / "layer.tar"
    images.pack(layer, tar)
    file = images.LayerFile(tar, images.file_digest(tar), tar.stat().st_size, "Kubernetes")
    variables = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin", **components.ONE_CORE}

    def image(name: str) -> images.Image:
        entrypoint = ("/usr/bin/sleep", "infinity") if "pause" in name else ()
        return images.Image(name, (file,), programs.architecture(), entrypoint, variables, "", {})

    image_names = [name for name in listed if "coredns" not in name and "pause" not in name]
    images.write([image(name) for name in (*image_names, *OWN)], partial / "images.tar")
    store = node / "hanse/containerd"
    _import(partial, store, node / "usr/bin")
    (snapshot,) = store.glob("io.containerd.snapshotter.v1.overlayfs/snapshots/*")
    assert snapshot.name == "1", "init binds the layer there"
    (snapshot / "fs").rename(node / "hanse/layer")
    (snapshot / "fs").mkdir()
    algorithm, _, digest = file.digest.partition(":")
    (store / "io.containerd.content.v1.content/blobs" / algorithm / digest).unlink()


def _import(partial: Path, store: Path, tools: Path) -> None:
    """Have the node's own containerd unpack the images into `store`."""
    state = partial / "state"
    config = partial / "containerd.toml"
    config.write_text(CONTAINERD.format(root=store, state=state))
    with (partial / "containerd.log").open("w") as log:
        process = subprocess.Popen([tools / "containerd", "--config", config], stdout=log, stderr=log)
    try:
        while not (state / "socket").exists():
            assert process.poll() is None, (partial / "containerd.log").read_text()
            time.sleep(0.05)
        ctr = [tools / "ctr", "--address", state / "socket", "--namespace", "k8s.io"]
        subprocess.run([*ctr, "images", "import", partial / "images.tar"], check=True, capture_output=True)
    finally:
        process.terminate()
        process.wait()
