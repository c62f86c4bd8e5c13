"""`make images`: builds Hanse's images with Docker or Podman, and pushes them to a registry."""

from __future__ import annotations

import argparse
import os
import secrets
import shutil
import subprocess
import sys
from collections.abc import Sequence

from federation.system.version import VERSION
from hanse.installation import image_tags
from hanse.installation.distribution import images
from hanse.installation.distribution.images import with_docker
from tools import releasing

ENGINES = ("docker", "podman")
_SEE_ABOVE = "the lines above have the reason"


def find_engine() -> str:
    """Return the first program whose engine answers. Docker's command is often there without one."""
    for name in filter(shutil.which, ENGINES):
        if subprocess.run([name, "info"], capture_output=True, check=False).returncode == 0:
            return name
    sys.exit(
        "neither Docker nor Podman answers; start one, or on Debian build without them: "
        "make dist-images push-images REGISTRY=HOST/PATH"
    )


def run(command: Sequence[str], advice: str) -> None:
    """Run a command with its progress on the terminal."""
    if subprocess.run(command, env={**os.environ, **with_docker.ENVIRONMENT}, check=False).returncode:
        if list(command[:2]) in (["docker", "build"], ["docker", "buildx"]):
            advice = with_docker.advise_on_buildx() or advice
        sys.exit(f"{command[0]} {command[1]} failed; {advice}")


def read_platform(engine: str, image: str) -> str:
    command = [engine, "image", "inspect", "--format", "{{.Os}}/{{.Architecture}}", image]
    return subprocess.check_output(command, text=True).strip()


def build(engine: str, target: str, name: str, platform: str) -> None:
    """Build one image. platform: empty for that of the engine."""
    print(f"building {name} with {engine}", *(["for", platform] if platform else []), flush=True)
    _, *building, context = with_docker.build_command(target, name, releasing.ROOT)
    for_nodes = ["--platform", platform] if platform else []
    run([engine, *building, *for_nodes, context], _SEE_ABOVE)


def compute_tag(platforms: Sequence[str]) -> str:
    return image_tags.compute(platform.removeprefix("linux/").partition("/")[0] for platform in platforms)


def _advise_on_index(host: str) -> str:
    """Return why Docker cannot write an index. Its daemon has just pushed the parts, so the login works."""
    return (
        f"Docker has pushed the images, but `docker buildx imagetools` connects to {host} itself and ignores "
        "the daemon's insecure-registries and certs.d. If the registry has its own CA, add that CA to this "
        "machine's trust store. If it has no TLS, build one architecture with ARGS='--platform linux/amd64'"
    )


def push(engine: str, parts: Sequence[str], name: str) -> None:
    """Give a name in the registry to one local image, or to an index of several that were pushed."""
    advice = f"if the registry needs a password, first run: {engine} login {name.partition('/')[0]}"
    if len(parts) == 1:
        run([engine, "tag", parts[0], name], _SEE_ABOVE)
        run([engine, "push", name], advice)
    elif engine == "docker":
        command = [engine, "buildx", "imagetools", "create", "--tag", name, *parts]
        run(command, _advise_on_index(name.partition("/")[0]))
    else:
        index = f"localhost/hanse-index-{secrets.token_hex(4)}"  # a local image may have the name itself
        run([engine, "manifest", "create", index, *(f"docker://{part}" for part in parts)], advice)
        run([engine, "manifest", "push", "--all", "--rm", index, f"docker://{name}"], advice)


def describe_version_tag(tag: str) -> str:
    """Return a warning if the version's tag is about to lack an architecture; otherwise "".

    It does not depend on what the tag has now, because another clone may have pushed that.
    """
    built = image_tags.read_architectures(tag)
    missing = [architecture for architecture in image_tags.ARCHITECTURES if architecture not in built]
    if not missing:
        return ""
    return (
        f"The tag {VERSION}, which the Helm charts use, gets images for {' and '.join(built)} only, and "
        f"loses any for {' and '.join(missing)}. For both architectures, add: "
        f"ARGS='--platform {image_tags.ALL_PLATFORMS}'"
    )


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(prog="make images", description=__doc__)
    parser.add_argument("--registry", type=releasing.registry_of, required=True, help="HOST/PATH")
    parser.add_argument(
        "--targets",
        nargs="+",
        choices=images.TARGETS,
        default=images.DEFAULT,
        help=f"the images (default: {' '.join(images.DEFAULT)})",
    )
    parser.add_argument(
        "--platform", default="", help=f"one or both of {image_tags.ALL_PLATFORMS} (default: this machine's)"
    )
    options = parser.parse_args(arguments)
    engine = find_engine()
    repositories = {target: f"{options.registry}/{target}" for target in options.targets}

    # 1. Build each platform on its own, because not every engine can store an index of several.
    platforms = []
    for requested in dict.fromkeys(map(str.strip, options.platform.split(","))):
        for target, repository in repositories.items():
            name = f"{repository}:{VERSION}"
            build(engine, target, name, requested)
            platform = requested or read_platform(engine, name)
            push(engine, [name], f"{repository}:{compute_tag([platform])}")
        platforms.append(platform)

    # 2. Move the tags that installations use only now, so that a failed build leaves them as they were.
    tag = compute_tag(platforms)
    if warning := describe_version_tag(tag):
        print(warning, flush=True)
    for repository in repositories.values():
        parts = [f"{repository}:{compute_tag([platform])}" for platform in platforms]
        if len(parts) > 1:
            push(engine, parts, f"{repository}:{tag}")
        push(engine, parts, f"{repository}:{VERSION}")
    print("pushed", *(f"{repository}:{tag}" for repository in repositories.values()), sep="\n  ")
    if not set(images.DEFAULT) <= repositories.keys():
        print(
            f"Name them with this tag. `make install` takes it only with all of: {' '.join(images.DEFAULT)}"
        )
        return
    image_tags.save_pushed(options.registry, tag)
    print(f"Next: make install REGISTRY={options.registry}")


if __name__ == "__main__":
    main()
