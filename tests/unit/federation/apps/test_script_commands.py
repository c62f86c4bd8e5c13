"""The command lines of scripts, and the path at which an app finds its data."""

from pathlib import Path

import pytest

from federation.apps import bundle, config, data_links, errors, scripts


def test_a_value_stays_one_argument_and_is_not_filled_again() -> None:
    command = scripts.parse({"client": "SITE={id+1} python -m a.b --name={name} '{x y}'"}).client
    filled = command.fill({"id": 2, "name": "two words {id}"})
    assert (filled.variables, filled.arguments) == ({"SITE": "3"}, ("--name=two words {id}", "{x y}"))
    assert filled.find_file({"a/b.py"}) == "a/b.py"


@pytest.mark.parametrize(
    "line",
    ["", "-c 'print(1)'", "{program}.py", "-m {module}", "../other.py", "/bin/x.py", "a.py '", "a.py\nb", 3],
)
def test_a_command_names_a_fixed_file_of_the_app(line: object) -> None:
    with pytest.raises(errors.InvalidProject, match="client in"):
        scripts.parse({"client": line})


def test_an_installed_module_is_not_run() -> None:
    with pytest.raises(errors.InvalidProject, match="none of the app's packed files"):
        scripts.parse({"client": "-m timeit {code}"}).client.find_file({"client.py"})


def test_a_missing_value_is_named() -> None:
    with pytest.raises(errors.InvalidProject, match=r"needs site; .* spec\.nodeConfig"):
        scripts.parse({"client": "client.py {site}"}).client.fill({})


def test_scripts_cannot_hide_behind_the_components_of_a_known_app(tmp_path: Path) -> None:
    (tmp_path / "pyproject.toml").write_text(
        '[tool.flwr.app.components]\nclientapp = "a:b"\n[tool.hanse.scripts]\nclient = "c.py"\n'
    )
    with pytest.raises(errors.InvalidProject, match="has both"):
        config.load(tmp_path)


def write(directory: Path, files: dict[str, str]) -> Path:
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return directory


@pytest.mark.parametrize(
    ("data_at", "named", "read_at"),
    [
        ("rows", "", "rows/train.csv"),
        ("data", "", "data/train.csv"),
        ("data", "train.csv", "data/train.csv"),
        ("rows", "train.csv", "rows/train.csv"),
        ("input/train.csv", "", "input/train.csv"),
        ("input/other.csv", "train.csv", "input/other.csv"),
        (".", "", "train.csv"),
    ],
)
def test_the_data_appear_at_the_path_after_each_start(
    tmp_path: Path, data_at: str, named: str, read_at: str
) -> None:
    app = write(tmp_path / "app", {"data/loader.py": "code"})
    for edge in ("first", "second"):
        data_links.create(app, data_at, {"data": str(write(tmp_path / edge, {"train.csv": edge}) / named)})
        assert (app / read_at).read_text() == edge
    assert (app / "data/loader.py").read_text() == "code"
    assert [path.name for path in (tmp_path / "first").iterdir()] == ["train.csv"]


def test_a_file_of_the_app_never_stands_in_for_the_data(tmp_path: Path) -> None:
    app, data = (write(tmp_path / name, {"rows.json": name}) for name in ("app", "edge"))
    with pytest.raises(errors.InvalidProject, match=r"both the app and the dataset have rows\.json"):
        data_links.create(app, ".", {"data": str(data)})
    with pytest.raises(errors.InvalidProject, match=r"data: \$\(MOUNT_PATH\)"):
        data_links.create(app, "data", {})


def test_the_authors_data_do_not_travel_with_the_app(tmp_path: Path) -> None:
    project = '[tool.hanse]\ndata-at = "./data/"\n'
    write(tmp_path, {"pyproject.toml": project, "data/rows.json": "", "data/load.py": "", "data.json": ""})
    assert set(bundle.files(tmp_path)) == {"pyproject.toml", "data/load.py", "data.json"}
