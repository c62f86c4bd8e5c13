"""An untested Flower is judged by what it does: each broken hook gets a fallback or a refusal."""

import os
import subprocess
import sys

import pytest

from federation.apps import flower_versions
from federation.flower import compatibility
from federation.flower.internals import Check
from tests.fakes import other_flowers

GRID = "serverapp/grid/grid.py"
BROKEN = {
    "nothing": ((), None),
    "renamed-name": (other_flowers.rename("TaskIdentity", "Identity"), Check.NAMES),
    "new-grid-method": (((GRID, "def get_node_ids(", "def list_node_ids("),), Check.GRID),
    "new-grid-option": (
        ((GRID, "def get_node_ids(self", "def get_node_ids(self, *, idle=False"),),
        Check.GRID_OPTIONS,
    ),
    "polling-loop": (other_flowers.RENAMED_HELPER, Check.ORDER),
    "renamed-exit-codes": (other_flowers.rename("ExitCode", "ExitNumber"), Check.EXIT_CODES),
    "other-secagg-record": ((other_flowers.OTHER_SECAGG_RECORD,), Check.SECAGG),
    "renamed-start-grid": (other_flowers.rename("start_grid", "run_grid"), Check.OLDER_API),
    "other-average": ((other_flowers.OTHER_AVERAGE,), Check.AVERAGE),
    "other-loop": ((other_flowers.OTHER_LOOP,), Check.ROUND_LOOP),
    "own-generator": ((other_flowers.OWN_GENERATOR,), Check.NOISE),
    "other-bytes": (
        (("app/message/array.py", "np.save(buffer, ndarray,", "np.save(buffer, ndarray.copy(order='C'),"),),
        Check.SERIALIZATION,
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize(("edits", "check"), BROKEN.values(), ids=BROKEN)
def test_a_flower_with_one_change_fails_exactly_that_check(tmp_path, edits, check) -> None:
    verdict = compatibility.run_self_test(os.environ | other_flowers.install(tmp_path, *edits))
    assert (verdict.version, list(verdict.failures)) == (other_flowers.VERSION, [check] if check else [])


@pytest.mark.parametrize(
    "check", [Check.NAMES, Check.GRID, Check.MESSAGES, Check.RESULTS, Check.NOISE, "later"]
)
def test_an_essential_failure_refuses_the_app(check: str) -> None:
    refusal = compatibility.Verdict("1.99.0", {Check.SERIALIZATION: "a", check: "why"}).describe_refusal()
    assert all(word in refusal for word in ("1.99.0", f'"{check}"', "(why)", "known to work is 1.47"))


@pytest.mark.parametrize("check", [Check.SERIALIZATION, Check.AVERAGE, Check.ROUND_LOOP, Check.GRID_OPTIONS])
def test_other_failures_are_reported_and_only_the_average_refuses_masks(check: Check) -> None:
    verdict = compatibility.Verdict("1.99.0", {check: "why"})
    assert (verdict.describe_refusal(), len(verdict.list_fallbacks())) == ("", 1)
    assert bool(verdict.describe_refusal(Check.AVERAGE)) == (check is Check.AVERAGE)


@pytest.mark.parametrize("check", [Check.ORDER, Check.OLDER_API, Check.SECAGG, Check.NODE_NAMES])
def test_a_check_that_only_some_apps_need_refuses_only_those(check: Check) -> None:
    verdict = compatibility.Verdict("1.99.0", {check: "why"})
    assert (verdict.describe_refusal(), verdict.describe_refusal(Check.AVERAGE)) == ("", "")
    assert f'"{check}"' in verdict.describe_refusal(check)
    assert (len(verdict.list_restrictions()), verdict.list_fallbacks()) == (1, [])


COUNT_PROCESSES = """
import sys
from federation.flower import compatibility
started = []
sys.addaudithook(lambda event, _: event == "subprocess.Popen" and started.append(1))
print(compatibility.judge_running().version, len(started), "flwr" in sys.modules)
"""


@pytest.mark.slow
def test_the_self_test_runs_once_for_an_untested_version_and_never_for_a_tested_one(tmp_path) -> None:
    def judge(variables: dict[str, str]) -> str:
        command = [sys.executable, "-c", COUNT_PROCESSES]
        return subprocess.check_output(command, env=os.environ | variables, text=True).strip()

    variables = other_flowers.install(tmp_path)
    assert [judge(variables), judge(variables)] == ["1.99.0 1 False", "1.99.0 0 False"]
    if flower_versions.is_tested(installed := flower_versions.read_running()):
        assert judge({"XDG_CACHE_HOME": str(tmp_path / "empty")}) == f"{installed} 0 False"


@pytest.mark.parametrize(
    ("version", "is_tested"),
    [("1.47.3", True), ("1.48.0", False), ("1.42.0", False), ("1.47.0.dev20261021", False), ("1.4.7", False)],
)
def test_only_releases_of_the_listed_minor_versions_are_tested(version: str, is_tested: bool) -> None:
    assert flower_versions.is_tested(version) == is_tested


@pytest.mark.parametrize(
    ("target", "error", "is_advised"),
    [
        ("1.43.0", "TypeError: Strategy.start() got an unexpected keyword argument 'should_stop'", True),
        ("1.43", "TypeError: HanseGrid.get_nodes() takes 1 positional argument but 2 were given", True),
        ("1.45.0", "ImportError: cannot import name 'Novelty' from 'flwr.app' (/x/flwr/app.py)", True),
        ("1.45.0", "ModuleNotFoundError: No module named 'flwr.novelty'", True),
        ("1.45.0", "ModuleNotFoundError: No module named 'flwr_datasets'", False),
        ("1.45.0", "TypeError: train_my_model() got an unexpected keyword argument 'rate'", False),
        ("1.45.0", "ValueError: Strategy.start() got nothing", False),
        ("1.42", "ModuleNotFoundError: No module named 'flwr.novelty'", False),
        ("", "ModuleNotFoundError: No module named 'flwr.novelty'", False),
    ],
)
def test_an_error_from_flower_in_a_newer_app_gets_the_advice(
    target: str, error: str, is_advised: bool
) -> None:
    import flwr.serverapp.strategy  # noqa: F401  (the app has loaded it)

    advice = flower_versions.advise_upgrade(target, "1.42.1", *error.split(": ", 1))
    assert ("hanse app lock" in advice and f"flwr>={target}" in advice) == is_advised


@pytest.mark.parametrize(
    ("dependency", "is_advised"),
    [
        ("flwr-nightly==1.43.0.dev20261026", True),
        ("flwr[simulation]>=1.43", True),
        ("flwr>=1.22", False),
        ("flwr==1.30.0", False),
        ("numpy>=2", False),
        ("not a requirement", False),
    ],
)
def test_an_app_that_requires_a_newer_flower_is_told_to_lock_it(dependency: str, is_advised: bool) -> None:
    error = "No module named 'flwr.novelty'"
    advice = flower_versions.advise_upgrade("", "1.42.1", "ModuleNotFoundError", error, [dependency])
    assert advice.startswith("run `hanse app lock`") == is_advised


@pytest.mark.parametrize(
    ("code", "number"),
    [
        ("from flwr.common import GRPC_MAX_MESSAGE_LENGTH", 2_147_483_647),
        ("import flwr; flwr.common.GRPC_MAX_MESSAGE_LENGTH", 2_147_483_647),
        ("from flwr.common.constant import ErrorCode; ErrorCode.MESSAGE_UNAVAILABLE", 3),
        ("from flwr.common.constant import ErrorCode; ErrorCode.REPLY_MESSAGE_UNAVAILABLE", 4),
        ("from flwr.common.constant import ErrorCode; ErrorCode.CLIENT_APP_CRASHED", 8),
    ],
)
def test_a_constant_that_flower_has_removed_gets_its_value(code: str, number: int) -> None:
    with pytest.raises((ImportError, AttributeError)) as raised:
        exec(code, {})
    advice = flower_versions.advise_upgrade("", "1.47.0", raised.typename, str(raised.value))
    assert f"with the number {number}," in advice


@pytest.mark.parametrize(("version", "is_refused"), [("1.42.0", True), ("1.45.2", True), ("1.46.0", False)])
def test_adaptive_clipping_needs_the_flower_that_has_repaired_it(version: str, is_refused: bool) -> None:
    assert bool(flower_versions.refuse_adaptive_clipping(version)) == is_refused


def test_a_missing_key_is_not_taken_for_a_removed_constant() -> None:
    assert flower_versions.advise_upgrade("", "1.47.0", "KeyError", "'GRPC_MAX_MESSAGE_LENGTH'") == ""
