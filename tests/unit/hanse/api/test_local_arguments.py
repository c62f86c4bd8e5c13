"""Each argument of the functions for this machine has the effect of its option in the command."""

from pathlib import Path

import pytest

import hanse
from tests.fakes import finished_runs, terminal
from tests.process import federations


@pytest.fixture(autouse=True)
def _empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def read_project(directory: Path) -> dict[str, bytes]:
    """Omit the keys of gates and what names them, because they are random."""
    files = [
        directory / "training.yaml",
        *directory.glob("edges/*/**/*.csv"),
        *directory.glob("edges/*/data*.yaml"),
    ]
    return {str(path.relative_to(directory)): path.read_bytes() for path in files}


STUDY = {"template": "study", "formula": "ill ~ age + sex", "family": "binomial"}
ANSWERS = {"person": "none", "time": "none"}
NEW = {
    "dirichlet": ({"label": "ill"}, 0.5),
    "label": ({}, "sex"),
    "person": ({}, "patient"),
    "time": ({}, "day"),
    "family": (STUDY, "gaussian"),
    "group": (STUDY, "sex"),
    "derive": (STUDY, "old = age > 60"),
    "include": (STUDY, "age > 30"),
    "models": (STUDY, "crude: ill ~ sex"),
    "table_one": (STUDY, "age"),
}


@pytest.mark.parametrize("name", NEW)
def test_an_argument_of_new_acts_like_its_option(tmp_path: Path, name: str) -> None:
    rows = (
        f"{n // 2},2026-01-{n // 20 + 1:02},2026-03-{n % 28 + 1:02},"
        f"{20 + n * 7 % 60},{'fm'[n % 2]},{int(n % 3 == 0)}"
        for n in range(480)
    )
    (tmp_path / "rows.csv").write_text("\n".join(["patient,day,billed,age,sex,ill", *rows]))
    others, value = NEW[name]
    others = {"partition": "rows.csv", "edges": 3, **({} if "formula" in others else ANSWERS), **others}
    arguments = others | {name: value}
    options = (
        f"--{key.replace('models', 'model').replace('_', '-')}={text}" for key, text in arguments.items()
    )
    typed = terminal.hanse("new", "typed/project", *options)
    assert typed.exit_code == 0, typed.output

    project = read_project(hanse.new("called/project", **arguments))

    assert project == read_project(tmp_path / "typed/project")
    assert project != read_project(hanse.new("without/project", **others))


SHARED = [
    ("track", "--track", "nowhere"),
    ("edges", "--edges", 100_000),
    ("clients_per_gpu", "--clients-per-gpu", 2),
    ("timeout", "--timeout", "a while"),
]


@pytest.mark.parametrize(
    ("function", "arguments", "options"),
    [
        ("new", {"masks": True}, ["--masks"]),
        ("new", {"answer": "reply"}, ["--answer=reply"]),
        ("simulate", {"masks": True}, ["--masks"]),
        ("simulate", {"resume": True}, ["--resume"]),
        *(
            (function, {name: value}, [f"{option}={value}"])
            for function in ("simulate", "sweep")
            for name, option, value in SHARED
        ),
    ],
    ids=lambda value: str(value)[:20],
)
def test_an_argument_that_cannot_work_is_refused_like_its_option(
    tmp_path: Path, function, arguments, options
) -> None:
    if function != "new":
        federations.SimulationFiles(federations.honest(1), {"clusters": {"minimum": 1}}).write(
            tmp_path / "study"
        )
    values, sweep = ([{"rounds": [1, 2]}], ["--sweep=rounds=1,2"]) if function == "sweep" else ([], [])
    with pytest.raises(hanse.Refused) as refusal:
        getattr(hanse, function)("study", *values, **arguments)
    typed = terminal.hanse(function.replace("sweep", "simulate"), "study", *sweep, *options)
    assert str(refusal.value).removeprefix("timeout: ")[:40] in typed.stderr


def test_runs_are_ranked_by_the_chosen_metric_and_direction() -> None:
    finished_runs.write("a", {"rate": 0.1}, {"auc": 0.9, "loss": 0.4})
    finished_runs.write("b", {"rate": 0.3}, {"auc": 0.7, "loss": 0.2})
    runs = hanse.runs()
    assert [runs.best(metric).id for metric in ("auc", "loss")] == ["a", "b"]
    assert runs.best("auc", reverse=True).id == "b"
    assert [run.id for run in hanse.runs(sort="rate", reverse=True)] == ["b", "a"]
