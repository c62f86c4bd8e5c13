"""`make images` for one or both architectures, with an engine that keeps a registry in a file."""

import json
import pathlib
import sys

import pytest

from federation.system.version import VERSION
from hanse.installation import image_tags
from tools import container_images

REGISTRY = "plant.example/hanse"

ENGINE = """
import json, pathlib, sys

file, words = pathlib.Path(sys.argv[0]).with_name("state.json"), sys.argv[1:]
state = json.loads(file.read_text()) if file.exists() else {"local": {}, "pushed": {}}
local, pushed = state["local"], state["pushed"]
names = [word.removeprefix("docker://") for word in words if "/" in word]
match words:
    case ["build", *_]:
        platform = words[words.index("--platform") + 1]
        assert platform in ("linux/amd64", "linux/arm64"), "one platform that the Dockerfile can build"
        local[words[words.index("--tag") + 1]] = [platform]
    case ["tag", source, target]:
        local[target] = local[source]
    case ["push", name]:
        pushed[name] = local[name]
    case ["buildx", "imagetools", "create", "--tag", *_] if "docker" in sys.argv[0]:
        if names[0].startswith("own-ca."):  # the daemon knows this CA from certs.d
            sys.exit("x509: certificate signed by unknown authority")
        pushed[names[0]] = [platform for part in names[1:] for platform in pushed[part]]
    case ["manifest", "create", *_]:
        assert names[0] not in local, "that name is already in use"
        local[names[0]] = [platform for part in names[1:] for platform in pushed[part]]
    case ["manifest", "push", "--all", "--rm", *_]:
        pushed[names[1]] = local.pop(names[0])
    case ["--version"] | ["version", *_] | ["buildx", "version"]:
        print("28.0.0")
    case _:
        assert words == ["info"]
file.write_text(json.dumps(state))
"""


@pytest.fixture(params=container_images.ENGINES)
def make_images(request, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch):
    program = tmp_path / "bin" / request.param
    program.parent.mkdir()
    program.write_text(f"#!{sys.executable} -S\n{ENGINE}")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(program.parent))
    monkeypatch.setattr(image_tags, "RECORDS", tmp_path / "records")
    return lambda platform, registry=REGISTRY: container_images.main(
        ["--registry", registry, "--targets", "client", "--platform", platform]
    )


def read_platforms(place: pathlib.Path, tag: str) -> list[str]:
    return json.loads((place / "bin" / "state.json").read_text())["pushed"][f"{REGISTRY}/client:{tag}"]


@pytest.mark.slow
def test_one_command_pushes_both_and_a_later_build_says_what_it_removes(
    make_images, tmp_path, capsys
) -> None:
    both = ["linux/amd64", "linux/arm64"]
    make_images("linux/amd64,linux/arm64")
    output = capsys.readouterr().out
    tag = next(word.rpartition(":")[2] for word in output.split() if word.endswith("-amd64.arm64"))
    assert read_platforms(tmp_path, VERSION) == read_platforms(tmp_path, tag) == both
    assert "loses" not in output

    with pytest.raises(SystemExit, match="build failed"):
        make_images("linux/arm64,linux/s390x")
    assert read_platforms(tmp_path, VERSION) == both

    make_images("linux/arm64")
    assert "gets images for arm64 only, and loses any for amd64" in capsys.readouterr().out
    assert (read_platforms(tmp_path, VERSION), read_platforms(tmp_path, tag)) == (["linux/arm64"], both)


@pytest.mark.parametrize("make_images", ["docker"], indirect=True)
def test_an_index_that_fails_after_the_pushes_is_not_blamed_on_the_login(make_images) -> None:
    with pytest.raises(SystemExit, match=r"own-ca\.example itself .* certs\.d") as failure:
        make_images("linux/amd64,linux/arm64", "own-ca.example/hanse")
    assert "login" not in str(failure.value)
    make_images("linux/amd64", "own-ca.example/hanse")
