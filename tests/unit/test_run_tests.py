"""Each test has one lane, and a lane says what it leaves out on this machine."""

from __future__ import annotations

import itertools
import subprocess
from pathlib import Path

import pytest
import yaml

from tools import run_tests as tool

ROOT = Path(__file__).resolve().parents[2]
NO_SERVER = "no etcd"
NO_ROOT = {"no_lab": "a bare lab needs root", "no_root": "run make as root on Linux"}
NOTHING = {"no_api_server": NO_SERVER, "lacking": ("etcd", "kubelet")}
"""Found on a machine with an empty cache."""
WITHOUT, SERVERS, FEDERATION = tool.WITHOUT_CLUSTERS, tool.API_SERVERS, tool.FEDERATIONS
MARKS = ("slow", "conformance", "controlplane", "machine", "full", "torch")


def parts_of(plan: tool.Plan) -> tuple[tool.Part, ...]:
    return *plan.local, *plan.on_api_servers, *plan.on_clusters


@pytest.mark.parametrize(
    ("findings", "options", "want_parts", "want_made", "want_left_out"),
    [
        pytest.param({}, {}, (WITHOUT, SERVERS, FEDERATION), False, (), id="everything is there"),
        pytest.param(NOTHING, {}, (WITHOUT, SERVERS, FEDERATION), True, (), id="nothing is in the cache"),
        pytest.param(
            {"lacking": ("kubelet",)}, {}, (WITHOUT, SERVERS, FEDERATION), True, (),
            id="an API server from elsewhere",
        ),
        pytest.param(
            {}, {"clusters": "0"}, (WITHOUT, SERVERS), False,
            ("tests on real clusters: CLUSTERS=0 was given",), id="clusters are not wanted",
        ),
        pytest.param(
            NO_ROOT | NOTHING, {"lanes": ["test-kubernetes"]}, (SERVERS,), True,
            ("tests on real clusters: a bare lab needs root",), id="API servers need no root",
        ),
        pytest.param(
            NO_ROOT, {"lanes": ["test-machine"]}, (), False,
            ("tests that need root: run make as root on Linux",), id="not root",
        ),
        pytest.param(
            {"no_lab": "this is Darwin", "no_api_server": NO_SERVER}, {}, (WITHOUT,), False,
            (f"{SERVERS}: {NO_SERVER}", "tests on real clusters: this is Darwin"), id="another system",
        ),
    ],
)  # fmt: skip
def test_what_runs_and_what_is_said_of_the_rest(
    findings: dict, options: dict, want_parts: tuple, want_made: bool, want_left_out: tuple
) -> None:
    """The parts in their order, whether programs are made, and one line on what is left out."""
    plan = tool.plan(tool.Findings(**findings), **options)
    assert tuple(part.title for part in parts_of(plan)) == want_parts
    assert plan.make_programs == want_made
    assert plan.left_out == tuple(f"Left out: {line}" for line in want_left_out)


def test_make_test_is_the_same_for_every_user_and_machine() -> None:
    plan = tool.plan(tool.Findings(), ["test"])
    assert plan == tool.plan(tool.Findings(**NO_ROOT, **NOTHING), ["test"])
    assert [part.title for part in parts_of(plan)] == [WITHOUT]


@pytest.mark.parametrize("has_marks", list(itertools.product((False, True), repeat=len(MARKS))))
def test_marks_choose_one_lane(has_marks: tuple[bool, ...]) -> None:
    """The lane that `make promises` names runs a test once, and no other does."""
    names = dict(zip(MARKS, has_marks, strict=True))
    lane = tool.lane_of([mark for mark in MARKS if names[mark]])

    def runs(plan: tool.Plan) -> int:
        return sum(eval(part.arguments[1], dict(names)) for part in (*plan.local, *plan.on_api_servers))

    for lanes in (*([one] for one in tool.LANES), tool.LANES):
        assert runs(tool.plan(tool.Findings(), lanes)) == (lane in lanes), lanes


def test_ci_runs_all_lanes_in_one_call() -> None:
    targets = (ROOT / ".ci/run").read_text().split("exec make ")[1].split()
    printed = subprocess.run(["make", "-n", *targets], cwd=ROOT, capture_output=True, text=True, check=True)
    (call,) = [line for line in printed.stdout.splitlines() if "run_tests.py" in line]
    assert f'--lanes "{" ".join(tool.LANES)}" --checks "lint docs"' in call
    assert "mypy" not in printed.stdout


def test_a_check_that_fails_beside_the_tests_fails_the_run() -> None:
    results = tool.run_plan(tool.Plan(checks=("no-such-target", "help")), (), ())
    assert [(result.title, result.status) for result in results] == [
        ("make no-such-target", 2),
        ("make help", 0),
    ]


def test_the_workflow_for_pull_requests_runs_all_lanes() -> None:
    jobs = yaml.safe_load((ROOT / ".github/workflows/pull-request.yaml").read_text())["jobs"]
    commands = [step.get("run", "") for job in jobs.values() for step in job["steps"]]
    assert set(tool.LANES) <= {word for command in commands for word in command.partition("make ")[2].split()}


def test_no_job_starts_clusters_in_a_container() -> None:
    with_clusters = (
        "test-kubernetes",
        "test-dist",
        "release-check",
        "test-all",
        "$TARGET",
        "--on kind",
    )
    for workflow in (ROOT / ".github/workflows").glob("*.yaml"):
        for name, job in yaml.safe_load(workflow.read_text())["jobs"].items():
            assert "container" not in job or not any(word in str(job) for word in with_clusters), name


def test_a_job_types_the_readmes_command_for_kind() -> None:
    (command,) = (
        line for line in (ROOT / "README.md").read_text().splitlines() if "--on kind --edges" in line
    )
    assert command.strip() in (ROOT / ".github/workflows/pull-request.yaml").read_text()


def test_every_directory_with_tests_is_in_each_plan() -> None:
    """None is forgotten because it is new."""
    plan = tool.plan(tool.Findings())
    named = {path for part in parts_of(plan) for path in part.paths}
    places = {path.relative_to(ROOT).parts[1] for path in (ROOT / "tests").rglob("test_*.py")}
    assert {f"tests/{place}" for place in places - {"cluster"}} <= named


@pytest.mark.slow
def test_a_part_keeps_the_files_with_its_tests_and_hides_no_broken_file(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setattr(tool, "ROOT", tmp_path)
    (tmp_path / "test_one.py").write_text("def test_chosen(): ...\ndef test_also_chosen(): ...")
    (tmp_path / "test_other.py").write_text("def test_left_out(): ...")
    (tmp_path / "test_two.py").write_text("def test_left_out(): ...\ndef test_chosen(): ...")
    part = tool.Part("a part", ("-k", "chosen"), (".",))
    assert tool.narrow_to_files(part) == tool.Part("a part", ("-k", "chosen"), ("test_one.py", "test_two.py"))

    (tmp_path / "test_broken.py").write_text("import no_such_module")
    assert tool.narrow_to_files(part) == part


@pytest.mark.slow
def test_the_parts_on_clusters_are_shown_afterwards(capfdbinary: pytest.CaptureFixture[bytes]) -> None:
    """All of it, in its order, and one part that fails hides nothing of the others."""
    parts = [tool.Part("a wrong option", ("--no-such-option",)), tool.Part("a version", ("--version",))]
    results = tool.run_plan(tool.Plan(on_clusters=tuple(parts)), (), ())
    printed = capfdbinary.readouterr().out.decode()
    assert [(result.title, result.status) for result in results] == [("a wrong option", 4), ("a version", 0)]
    assert results[0].line.startswith("FAILED  a wrong option: ")
    assert (
        printed.index("--no-such-option")
        < printed.index("--- a version")
        < printed.index(f"pytest {pytest.__version__}")
    )


@pytest.mark.slow
def test_a_result_names_the_failed_tests_and_their_errors(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    (tmp_path / "test_some.py").write_text(
        "def test_passes(): ...\n"
        "def test_fails(): raise OSError('no luck')\n"
        "def test_cannot_begin(no_such_fixture): ...\n"
    )
    part = tool.Part("a part", (f"--rootdir={tmp_path}",), (str(tmp_path),))
    (result,) = tool.run_plan(tool.Plan(on_clusters=(part,)), (), ())
    failed, not_begun = result.failures
    assert failed == "test_some::test_fails: OSError: no luck"
    assert not_begun.startswith("test_some::test_cannot_begin: failed on setup")
