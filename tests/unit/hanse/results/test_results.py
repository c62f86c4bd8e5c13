"""The result's forms, and the claim on its directory."""

import fcntl
import json
import os
from pathlib import Path

import pytest

from federation.api.training import read_status
from hanse.common.session.errors import SimulationError
from hanse.results import outcomes

STATUS = {
    "phase": "Completed",
    "conditions": [
        {"type": "Accepted", "status": "True", "reason": "Valid"},
        {"type": "Failed", "status": "False", "reason": "NotFailed"},
        {"type": "Completed", "status": "True", "reason": "AllRoundsDone", "message": "round 2 was the last"},
    ],
    "round": {"current": 2, "total": 2},
    "clusters": [
        {"name": "a", "state": "Completed", "examples": 10, "bytesUp": 5},
        {"name": "b", "state": "Refused", "reason": "NoPolicy", "message": "b has no EdgePolicy"},
    ],
    "model": {"uri": "file:///models/2", "sha256": "ab" * 32, "round": 2},
    "transfer": {"bytesUp": 5, "bytesDown": 7},
    "phaseSeconds": {"Train": "0.25"},
}
METRICS = read_status({"metrics": [{"round": 1, "phase": "Evaluate", "values": {"loss": "0.5"}}]}).metrics
SECONDS = {"start": 1.23456, "rounds": 0.5, "total": 1.73456}


def test_outcome_of_a_status() -> None:
    """Every key is read off the status; numbers are numbers."""
    outcome = outcomes.outcome_of("lab/tiny", read_status(STATUS), METRICS, SECONDS)

    assert outcome.succeeded
    assert (outcome.reason, outcome.message, outcome.rounds) == ("AllRoundsDone", "round 2 was the last", 2)
    assert outcome.metrics == [{"round": 1, "phase": "Evaluate", "values": {"loss": 0.5}}]
    assert outcome.clusters == [
        {"name": "a", "state": "Completed", "reason": "", "message": "", "examples": 10},
        {
            "name": "b",
            "state": "Refused",
            "reason": "NoPolicy",
            "message": "b has no EdgePolicy",
            "examples": None,
        },
    ]
    assert outcome.model == {"sha256": "ab" * 32, "round": 2, "path": "file:///models/2"}
    assert outcome.bytes == {"up": 5, "down": 7}
    assert outcome.seconds == {"start": 1.235, "rounds": 0.5, "total": 1.735}
    assert outcome.phaseSeconds == {"Train": 0.25}


def test_outcome_without_a_status() -> None:
    """A run that ended before it began has all keys too."""
    outcome = outcomes.outcome_of("lab/tiny", read_status({}), [], {})

    assert (outcome.state, outcome.rounds, outcome.model, outcome.clusters) == ("Pending", 0, None, [])
    assert not outcome.succeeded


def test_outcome_that_waits() -> None:
    """Where nothing has ended the training, the reason is what it waits for."""
    waiting = {"type": "QuorumReached", "status": "False", "reason": "QuorumNotReached", "message": "1 of 2"}

    outcome = outcomes.outcome_of(
        "lab/tiny", read_status({"phase": "Waiting", "conditions": [waiting]}), [], {}
    )

    assert (outcome.state, outcome.reason, outcome.message) == ("Waiting", "QuorumNotReached", "1 of 2")


def test_failure_comes_before_completion() -> None:
    """Of two conditions that are true, Failed is the one to tell."""
    both = [
        {"type": "Completed", "status": "True", "reason": "AllRoundsDone"},
        {"type": "Failed", "status": "True", "reason": "StorageFull"},
    ]

    assert (
        outcomes.outcome_of("lab/tiny", read_status({"phase": "Failed", "conditions": both}), [], {}).reason
        == "StorageFull"
    )


@pytest.mark.parametrize("value", ["nan", "inf", "-inf"])
def test_json_is_strict(value: str) -> None:
    """JSON has no NaN and no infinity: they become null."""
    entry = {"round": 1, "phase": "Train", "values": {"loss": value, "accuracy": "0.5"}}
    metrics = read_status({"metrics": [entry]}).metrics

    def refuse(constant: str) -> None:
        raise AssertionError(constant)

    text = outcomes.to_json(outcomes.outcome_of("lab/tiny", read_status(STATUS), metrics, SECONDS))

    assert json.loads(text, parse_constant=refuse)["metrics"][0]["values"] == {"loss": None, "accuracy": 0.5}


def test_claim_makes_the_directory_and_frees_it(tmp_path: Path) -> None:
    """A claim that leaves nothing leaves no directory; one that leaves results keeps them."""
    with outcomes.claim(tmp_path / "a" / "b"):
        pass
    assert not (tmp_path / "a" / "b").exists()
    with outcomes.claim(tmp_path / "a" / "b"):
        (tmp_path / "a" / "b" / "model").touch()
    assert (tmp_path / "a" / "b" / "model").exists()


def test_claim_of_a_run_that_was_interrupted(tmp_path: Path) -> None:
    """What its processes wrote stays; where they wrote nothing, nothing stays."""

    def interrupted(run: Path, text: str) -> None:
        with outcomes.claim(run):
            assert outcomes.has_begun(run)
            (run / outcomes.LOGS).mkdir()
            (run / outcomes.LOGS / "zurich.log").touch()
            (run / outcomes.LOGS / "coordinator.log").write_text(text)
            raise KeyboardInterrupt

    for name, text, want in (("early", "", []), ("late", "hello", ["coordinator.log"])):
        run = tmp_path / name
        with pytest.raises(KeyboardInterrupt):
            interrupted(run, text)
        assert [log.name for log in run.glob("logs/*")] == want
        assert run.exists() == bool(want)


def test_claim_of_a_used_directory(tmp_path: Path) -> None:
    """Neither an earlier run's results nor other files are changed."""
    for name, want in (("notes", "is not empty"), (outcomes.MODEL_FILE, "contains an earlier run")):
        (tmp_path / name).touch()
        with pytest.raises(SimulationError, match=want), outcomes.claim(tmp_path):
            raise AssertionError("not reached")
        assert (tmp_path / name).exists()


def test_claim_while_another_run_holds_it(tmp_path: Path) -> None:
    """The other run's directory is left as it is, even while nothing but the lock is in it."""
    occupied = tmp_path / "held"
    occupied.mkdir()
    lock = os.open(occupied / ".hanse-run", os.O_RDWR | os.O_CREAT)
    fcntl.flock(lock, fcntl.LOCK_EX)
    try:
        with pytest.raises(SimulationError, match="another simulation runs in it"), outcomes.claim(occupied):
            raise AssertionError("not reached")
        assert (occupied / ".hanse-run").exists()
    finally:
        os.close(lock)


def test_claim_of_a_file(tmp_path: Path) -> None:
    """A file in the way is named."""
    (tmp_path / "file").touch()

    with pytest.raises(SimulationError, match="file: is a file"), outcomes.claim(tmp_path / "file"):
        raise AssertionError("not reached")


def test_claim_below_a_file(tmp_path: Path) -> None:
    """A directory that cannot be created is one sentence."""
    (tmp_path / "file").touch()

    with pytest.raises(SimulationError, match="cannot be created"), outcomes.claim(tmp_path / "file" / "run"):
        raise AssertionError("not reached")


def test_claim_is_given_back_after_an_error(tmp_path: Path) -> None:
    """A run that fails at once does not block the directory."""
    with pytest.raises(RuntimeError), outcomes.claim(tmp_path / "run"):
        raise RuntimeError
    with outcomes.claim(tmp_path / "run"):
        pass


def test_what_an_app_wrote_is_taken(tmp_path: Path) -> None:
    """New and changed files are copied from any place in the app's directory. Links and bytecode are not."""
    app, place = tmp_path / "app", tmp_path / "files"
    packed = {"tiny/task.py": b"1", "tiny/notes.json": b"{}"}
    for name in (*packed, "tiny/out/model.pt", "results.json", "tiny/__pycache__/task.pyc"):
        (app / name).parent.mkdir(parents=True, exist_ok=True)
        (app / name).write_bytes(packed.get(name, b"new"))
    (app / "link").symlink_to(tmp_path)
    (app / "tiny" / "link.txt").symlink_to(app / "results.json")

    outcomes.take_files(app, packed | {"tiny/notes.json": b"[]"}, place)

    files = {path.relative_to(place).as_posix() for path in place.rglob("*") if not path.is_dir()}
    assert files == {"tiny/notes.json", "tiny/out/model.pt", "results.json"}


def test_a_file_that_finds_no_place_is_named(tmp_path: Path) -> None:
    """The others are taken, and the run ends as it would have without it."""
    app, place = tmp_path / "app", tmp_path / "files"
    for name in ("here/a.txt", "there.txt"):
        (app / name).parent.mkdir(parents=True, exist_ok=True)
        (app / name).write_bytes(b"new")
    place.mkdir()
    (place / "here").write_bytes(b"in the way")

    (left,) = outcomes.take_files(app, {}, place)

    assert left.startswith("here/a.txt, which the ServerApp wrote, is not among the results: ")
    assert (place / "there.txt").read_bytes() == b"new"


def test_where_an_app_wrote_nothing_is_no_folder(tmp_path: Path) -> None:
    """Also where it never began."""
    (tmp_path / "app").mkdir()
    for name in ("app", "nowhere"):
        outcomes.take_files(tmp_path / name, {}, tmp_path / "files")
    assert not (tmp_path / "files").exists()


def test_what_is_removed_at_an_edge_is_named(tmp_path: Path) -> None:
    """By the entry in its client's log, and not by an app that prints the same words."""
    (tmp_path / "logs").mkdir()
    entry = {"reason": "ResultsRemoved", "count": 2, "name": "scores.csv"}
    lines = ["ResultsRemoved!", json.dumps(entry), *["epoch"] * 100]
    (tmp_path / "logs/zurich.client.log").write_text("\n".join(lines))
    (tmp_path / "logs/budapest.client.log").write_text(lines[0])
    (note,) = outcomes.removed_at_edges(tmp_path)
    assert note.startswith("zurich: scores.csv and 1 more of the ClientApp is removed with the run; to keep")
