"""An app is not packed with a JSON, YAML or TOML file that it never mentions."""

import re
from pathlib import Path

import pytest

from federation.apps import bundle
from hanse.apps.checks import stray_files
from hanse.common.installed import bundled
from tests.fakes import terminal

PROJECT = """\
[project]
name = "demo"
version = "1.0.0"
[tool.flwr.app]
publisher = "demo"
fab-exclude = ["notes.md"]
[tool.flwr.app.components]
serverapp = "demo.apps:server"
clientapp = "demo.apps:client"
"""


@pytest.mark.parametrize(
    ("name", "source", "is_stray"),
    [
        ("credentials.json", "", True),
        ("demo/credentials.json", "import demo.task", True),
        ("demo/credentials.json", 'logging.getLogger("demo")', True),
        ("rows.jsonl", 'open("all-rows.jsonl")', True),
        ("data/rows.json", 'context.node_config["data"], settings.get("data"), {"data": 1}', True),
        ("data/rows.json", 'print("no data here")', True),
        ("key.json", 'open(f"{name}.json")', True),
        ("labels.json", 'open(HERE / "labels.json")', False),
        ("conf/model/small.yaml", 'hydra.main(config_path="../conf")', False),
        ("base.yaml", 'hydra.main(config_path=".", config_name="base")', False),
        ("prompts/one.yml", 'open(f"prompts/{name}")', False),
        ("site2.json", 'open(f"site{number}.json")', False),
        ("config/key.json", 'open("config/model.yaml")', True),
        ("config/key.json", 'open("config/weights.npz")', True),
        ("config/key.json", 'open(f"{root}/config/model.yaml")', True),
        ("config/key.json", 'open(HERE / "config" / "model.yaml")', True),
        ("config/key.json", 'open(os.path.join(HERE, "config", "model.yaml"))', True),
        ("config/key.json", 'run("train --config=config/model.yaml")', True),
        ("private/model.yaml", 'open("config/model.yaml")', True),
        ("config/model.yaml", 'open("/opt/app/config/model.yaml")', False),
        ("demo/config/model.yaml", 'open(HERE / "../config/model.yaml")', False),
        ("config/key.json", 'load(HERE / "config")', False),
        ("config/key.json", 'load(HERE / "config" / name)', False),
        ("config/key.json", 'glob("config/*.yaml")', False),
        ("config/key.json", 'open("config/site_" + name)', False),
        ("conf.d/key.json", 'load("./conf.d/")', False),
        ("demo/labels.json", 'open("%s/labels.json" % HERE)', False),
        ("demo/labels.json", 'open("%(here)s/labels.json" % places)', False),
        ("demo/labels.json", 'expandvars("$APP_DIR/labels.json")', False),
        ("private/model.yaml", 'expandvars("$APP_DIR/config/model.yaml")', True),
        ("north_config/params.yaml", 'open(f"{ROOT}/{site}_config/params.yaml")', False),
        ("north_config/params.yaml", 'open(site + "_config/params.yaml")', False),
        ("sites/01site/params.yaml", 'open("sites/%02dsite/params.yaml" % number)', False),
        ("private/params.yaml", 'open(f"{ROOT}/{site}_config/params.yaml")', True),
        ("old_config/model.yaml", 'open("config/model.yaml")', True),
        ("old_config/model.yaml", 'open(f"{root}/config/model.yaml")', True),
        ("model config/params.yaml", 'open("model config/params.yaml")', False),
        ("model config/key.json", 'open("model config/params.yaml")', True),
        ("model config/key.json", 'load(HERE / "model config" / name)', False),
        ("configs/resnet.v2.yaml", 'load(HERE / "configs" / "resnet.v2")', False),
        ("configs/key.json", 'load(HERE / "configs" / "resnet.v2")', True),
        *((f"{tool}.toml", "", False) for tool in ("REUSE", "prek", "bandit", "lychee", "zensical")),
        *((f"native/{tool}.toml", "", False) for tool in ("rustfmt", "rust-toolchain")),
        ("secrets.toml", "", True),
        ("secrets.toml", 'open("secrets.toml")', False),
        ("pylock.toml", "", False),
        ("pyproject.original.toml", "", False),
        ("demo/ruff.toml", "", False),
    ],
)
def test_a_file_is_stray_unless_the_source_mentions_it_or_its_folder(
    name: str, source: str, is_stray: bool
) -> None:
    files = {"pyproject.toml": PROJECT.encode(), "demo/apps.py": source.encode(), name: b"{}"}
    assert stray_files.find(files) == ([name] if is_stray else [])


def test_a_path_excuses_no_namesake_in_another_folder() -> None:
    files = {"pyproject.toml": PROJECT.encode(), "demo/apps.py": b'open("config/model.yaml")'}
    assert stray_files.find(files | {"config/model.yaml": b"", "model.yaml": b""}) == ["model.yaml"]
    files["demo/apps.py"] = b'open("my config/model.yaml")'
    namesakes = {"config/model.yaml": b"", "my config/model.yaml": b""}
    assert stray_files.find(files | namesakes) == ["config/model.yaml"]


@pytest.mark.promise("A stray JSON or YAML file in an app's directory reaches neither hub nor edges")
def test_the_refusals_line_excludes_only_the_stray_files(tmp_path: Path) -> None:
    app, packed = tmp_path / "app", tmp_path / "app.fab"
    (app / "demo").mkdir(parents=True)
    files = {
        "pyproject.toml": PROJECT,
        "demo/apps.py": 'open("demo/labels.json")',
        "README.md": "",
        "notes.md": "",
    }
    for name, text in (files | dict.fromkeys(("demo/labels.json", "key [1].json", "rows.yml"), "{}")).items():
        (app / name).write_text(text)

    refused = terminal.hanse("app", "build", app, "--to", packed)
    assert refused.exit_code == 2 and not packed.exists()
    (line,) = re.findall(r"fab-exclude = \[.*\]", refused.stderr)
    (app / "pyproject.toml").write_text(PROJECT.replace('fab-exclude = ["notes.md"]', line))
    assert terminal.hanse("app", "build", app, "--to", packed).exit_code == 0
    names = sorted(bundle.read(packed.read_bytes()))
    assert names == ["README.md", "demo/apps.py", "demo/labels.json", "pyproject.toml"]

    (app / "pyproject.toml").write_text(f"{PROJECT}# The app needs key [1].json and rows.yml.\n")
    assert terminal.hanse("app", "build", app, "--to", packed).exit_code == 0
    assert "rows.yml" in bundle.read(packed.read_bytes())


def test_no_example_has_a_stray_file() -> None:
    apps = [file.parent for file in bundled.SIMULATIONS.glob("**/app/pyproject.toml")]
    assert len(apps) > 5
    assert not [name for app in apps for name in stray_files.find(bundle.read(bundle.pack(app).data))]
