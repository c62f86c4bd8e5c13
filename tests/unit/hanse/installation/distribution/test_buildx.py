"""A build that fails for want of buildx says so."""

import pathlib

import pytest

from hanse.installation.distribution.images import layers, with_docker
from tools import container_images


def install_docker(
    directory: pathlib.Path, monkeypatch: pytest.MonkeyPatch, version: str, buildx: str
) -> None:
    """Put a `docker` on the path whose builds fail. buildx: the shell command that answers for the plugin."""
    script = f'case "$1" in version) echo {version};; buildx) {buildx};; *) echo no space >&2; exit 1;; esac'
    (directory / "docker").write_text(f"#!/bin/sh\n{script}\n")
    (directory / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", str(directory))


def test_both_ways_to_build_report_the_missing_plugin(tmp_path, monkeypatch) -> None:
    install_docker(tmp_path, monkeypatch, "23.0.1", "exit 1")
    with pytest.raises(layers.ImagesMissing, match="Docker 23 needs the buildx plugin"):
        with_docker.archive({"client": "hanse/client:1"}, tmp_path, print)
    with pytest.raises(SystemExit, match="install the docker-buildx package"):
        container_images.run(["docker", "build", "."], "see above")


@pytest.mark.parametrize(
    ("version", "buildx"), [("20.10.24", "exit 1"), ("28.1.0", "echo v0.23"), ("", "exit 1")]
)
def test_other_failures_are_not_blamed_on_it(tmp_path, monkeypatch, version, buildx) -> None:
    install_docker(tmp_path, monkeypatch, version, buildx)
    with pytest.raises(SystemExit, match="see above"):
        container_images.run(["docker", "build", "."], "see above")
