"""Which snapshots replace the replies, and what happens to spares when the volume runs short.

tests/process/resuming/test_compaction.py and test_app_shapes.py restore them.
"""

import contextlib
import shutil
import sys
import threading
from pathlib import Path
from types import ModuleType, SimpleNamespace

import numpy as np
import pytest
from flwr.app import ArrayRecord, ConfigRecord
from flwr.serverapp.strategy import FedAvg

from coordinator.aggregator.journal import database, entries, reader, retention, round_report
from coordinator.aggregator.resume import app_files, call_history, replay_guess, snapshots
from coordinator.aggregator.sizing import checks
from federation.flower import kept_rounds
from tests.fakes import journals, waiting

MEGA = 1_000_000
RUN_ID = "5da4ba43"
DATED_FILE = "log-08-37.txt"
APP_MODULE = "an_app_with_a_cache"


class Training:
    """A real journal and Compaction, whose rounds the test plays. Each round has a reply of 1 MB."""

    def __init__(
        self, journal: database.Journal, place: Path, rule: retention.Rule, extend_rounds=None
    ) -> None:
        self.journal, self.place, self.round = journal, place, 0
        self.history = call_history.History(journal)
        ignore = dict.fromkeys(("use_ledger", "admit_clients"), lambda *_: None)
        self.history.attach(SimpleNamespace(list_late_messages=dict, **ignore))
        self.sizes = SimpleNamespace(on_start=lambda *_: None, journal_state=checks.JournalState())
        self.strategy = FedAvg()
        self.strategy.run_id = RUN_ID
        self.keeper = snapshots.Compaction(
            self.history,
            journal,
            snapshots.Observations(dict, lambda number, _: number),
            self.sizes,
            replay_guess.ReplayGuess(place / "app", self.history.known_texts, lambda _: False, 0),
            directory=place / "app",
            is_of_app=lambda name: name == APP_MODULE,
            rule=rule,
            extend_rounds=extend_rounds,
        )

    def begin(self, rounds: int = 1000, model_bytes: int = 80):
        self.model = ArrayRecord([np.zeros(model_bytes, np.uint8)])
        configs = {"train_config": ConfigRecord(), "evaluate_config": ConfigRecord(), "evaluate_fn": None}
        return self.keeper.begins(
            {"strategy": self.strategy, "initial_arrays": self.model, **configs}, rounds
        )

    def write(self, name: str, text: str = "") -> None:
        (self.place / "app" / name).write_text(text)

    def play(self, rounds: int) -> None:
        for _ in range(rounds):
            self.round += 1
            journals.add_round(self.journal, self.round, reply_bytes=MEGA)
            self.keeper.ended(self.round, {"arrays": self.model})
            self.keeper.finish()

    @property
    def state(self) -> tuple[list[int], list[int]]:
        """The rounds of the snapshots and of the spares."""
        recorded = (line.entry for line in reader.read(self.place / "journal").lines)
        return (
            [entry.round for entry in recorded if isinstance(entry, entries.Snapshot)],
            [stored.spare.snapshot.round for stored in self.journal.list_spares()],
        )

    @property
    def message(self) -> str:
        return " ".join(self.history.notes.describe(was_restarted=False))


@pytest.fixture
def volume(monkeypatch):
    space = SimpleNamespace(total=10**12, free=10**12)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: space)
    return space


@pytest.fixture
def create(tmp_path: Path, volume):
    (tmp_path / "app").mkdir()
    with contextlib.closing(database.Journal(tmp_path / "journal", journals.FACTS)) as journal:
        yield lambda extend_rounds=None, **rule: Training(
            journal, tmp_path, retention.Rule(**{"rounds": 3} | rule), extend_rounds
        )
    assert round_report.document(tmp_path / "journal", arrays=True)["damages"] == []


@pytest.fixture
def training(create) -> Training:
    started = create()
    started.begin()
    return started


@pytest.mark.parametrize(
    ("extend_rounds", "want"), [(None, None), (lambda played: played + 2, kept_rounds.Past())]
)
def test_a_strategy_that_cannot_be_kept(create, extend_rounds, want) -> None:
    """There is no snapshot of such a strategy, but it can continue if the training's rounds are raised."""
    training = create(extend_rounds)
    training.strategy.lock = threading.Lock()
    assert training.begin(3) == want
    assert "strategy.lock: a lock cannot be compared" in training.sizes.journal_state.obstacle
    training.play(3)
    assert training.state == ([], [])
    assert training.keeper.after(3) == (3 if extend_rounds is None else 5)


def test_the_early_spare_stays_until_the_first_snapshot_is_due(training) -> None:
    training.play(2)
    assert training.state == ([], [1])
    training.play(2)
    assert training.state == ([3], [])
    assert (training.message, training.sizes.journal_state.obstacle) == ("", "")


@pytest.mark.parametrize("large", ["model", "file"])
def test_a_large_state_gets_no_early_spare(create, large: str) -> None:
    training = create(early_spare_bytes=50_000)
    training.begin(model_bytes=60_000 if large == "model" else 80)
    training.write("best.npy", "x" * (60_000 if large == "file" else 80))
    training.play(2)
    assert training.state == ([], [])


def test_an_obstacle_in_the_first_round_only_costs_the_early_spare(training) -> None:
    training.strategy.pending = iter(())
    training.play(1)
    assert (training.state, training.sizes.journal_state.obstacle) == (([], []), "")
    del training.strategy.pending
    training.play(2)
    assert training.state == ([3], [])


@pytest.mark.parametrize(("name", "text", "yields"), [(DATED_FILE, "", False), ("log.txt", RUN_ID, True)])
def test_a_doubt_keeps_the_replies_next_to_the_newest_spare(training, name, text, yields) -> None:
    training.write(name, text)
    training.play(7)
    (training.place / "app" / name).unlink()
    training.play(3)
    assert training.state == ([], [9])
    assert "could change when" in training.sizes.journal_state.obstacle
    assert training.sizes.journal_state.yields_when_short == yields


@pytest.mark.parametrize(("keeps", "state"), [(0, ([3], [])), (1, ([], [3]))])
def test_the_rule_overrides_the_guess(create, keeps: int, state) -> None:
    training = create(keeps=keeps)
    training.begin()
    training.write("log.txt" if keeps else DATED_FILE)
    training.play(3)
    assert training.state == state
    assert training.sizes.journal_state.yields_when_short == bool(keeps)


@pytest.mark.parametrize("rounds_with_space", [0, 2, 4])
def test_a_short_volume_discards_replies_that_0100_did_not_keep(training, volume, rounds_with_space) -> None:
    training.write("log.txt", RUN_ID)
    training.play(rounds_with_space)
    volume.free = 3 * MEGA
    training.play(1)
    assert training.state == ([rounds_with_space + 1], [])
    assert "volume ran short, so a snapshot replaced the replies" in training.message
    assert "results contain a name" in reader.read(training.place / "journal").facts["note-discards"]

    volume.free = volume.total
    training.play(3)
    assert training.state == ([rounds_with_space + 4], [])


@pytest.mark.parametrize("rounds_with_space", [0, 2, 4])
def test_a_short_volume_deletes_the_spare_where_0100_kept_the_replies(training, volume, rounds_with_space):
    training.write(DATED_FILE, "x" * app_files.LARGE_FILE_BYTES)
    training.play(rounds_with_space)
    volume.free = 3 * MEGA
    training.play(4)
    assert (training.state, training.message) == (([], []), "")
    assert training.journal.segments.measure_bytes() == (rounds_with_space + 4) * MEGA

    volume.free = volume.total
    training.play(3)
    (stored,) = training.journal.list_spares()
    assert training.journal.is_spare_usable(stored), "it shares no file with the deleted one"


@pytest.mark.parametrize(("name", "text", "state"), [(DATED_FILE, "", ([], [])), ("log", RUN_ID, ([3], []))])
def test_a_spare_does_not_take_the_space_of_the_last_rounds(create, volume, name, text, state) -> None:
    training = create(early_spare_bytes=0)
    training.begin(rounds=4, model_bytes=MEGA)
    training.write(name, text)
    training.play(1)
    volume.free = 5 * MEGA
    training.play(1)
    volume.free = 2 * MEGA + 1000
    training.play(1)
    assert training.state == state


@pytest.mark.parametrize("later_obstacle", ["name", "object"])
def test_replies_from_before_a_lasting_obstacle_still_yield(training, volume, later_obstacle: str) -> None:
    """0.10.0 would have had a snapshot of round 3, and none after it."""
    training.write("log.txt", RUN_ID)
    training.play(3)
    if later_obstacle == "name":
        training.write(DATED_FILE)
    else:
        training.strategy.pending = iter(())
    training.play(6)
    assert training.state == ([], [3])
    volume.free = 3 * MEGA
    training.play(2)
    assert training.state == ([3], [])
    assert "volume ran short" in training.message


@pytest.mark.parametrize(("key", "falls_back"), [(RUN_ID, True), ("0f3c9e21", False)])
def test_only_a_spare_that_the_new_strategy_fits_replaces_the_replies(tmp_path, volume, key, falls_back):
    """Both processes start with another model, and the second one may keep its results under another key."""
    (tmp_path / "app").mkdir()
    for model_bytes, results in ((80, {RUN_ID: []}), (81, {key: []})):
        with contextlib.closing(database.Journal(tmp_path / "journal", journals.FACTS)) as journal:
            training = Training(journal, tmp_path, retention.Rule())
            training.strategy.results = results
            training.begin(model_bytes=model_bytes)
            training.play(0 if training.history.resumes else 2)
            state = training.state
    assert state == (([1], []) if falls_back else ([], [1]))


@contextlib.contextmanager
def second_process(tmp_path: Path, first_process, rule: retention.Rule):
    """first_process: gets the first Training, and must play four rounds."""
    (tmp_path / "app").mkdir()
    with contextlib.closing(database.Journal(tmp_path / "journal", journals.FACTS)) as journal:
        first_process(Training(journal, tmp_path, rule))
    shutil.rmtree(tmp_path / "app")
    (tmp_path / "app").mkdir()
    with contextlib.closing(database.Journal(tmp_path / "journal", journals.FACTS)) as journal:
        yield Training(journal, tmp_path, rule)


@pytest.mark.parametrize(("names", "state"), [(["log", "best"], ([], [3])), (["log"], ([3], []))])
def test_a_replay_that_writes_fewer_files_falls_back(tmp_path, volume, names, state) -> None:
    def save_best(training: Training) -> None:
        training.begin()
        training.write("log")
        training.write("best")
        training.play(4)

    with second_process(tmp_path, save_best, retention.Rule(rounds=3, keeps=1)) as training:
        training.begin()
        training.keeper.ended(2, {})
        for name in names:
            training.write(name)
        training.keeper.ended(3, {})
        assert training.state == state


DRAWS = {
    "generator": np.random.default_rng,
    "array": lambda seed: np.random.default_rng(seed).permutation(1000),
    "number": lambda seed: seed / 7,
}


@pytest.mark.parametrize("draw", DRAWS.values(), ids=DRAWS)
@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize("keeps", [0, 1])
def test_another_draw_is_reported_after_a_snapshot_and_prevents_a_replay(tmp_path, volume, draw, seed, keeps):
    def draw_first(training: Training) -> None:
        training.strategy.holdout = draw(1)
        training.begin()
        training.play(4)

    with second_process(tmp_path, draw_first, retention.Rule(rounds=3, keeps=keeps)) as training:
        training.strategy.holdout = draw(seed)
        training.begin()
        assert training.state == (([], [3]) if keeps and seed == 1 else ([3], []))
        assert ("earlier values of strategy.holdout" in training.message) == (not keeps and seed == 2)


CACHING_APP = """
import functools, json

@functools.cache
def read_settings(path):
    return json.loads(path.read_text())

def make_schedule(path):
    rate = 1.0
    def next_rate():
        nonlocal rate
        rate *= read_settings(path)["decay"]
        return rate
    return next_rate
"""


@pytest.mark.parametrize("reads_before_start", [True, False])
def test_an_app_that_caches_a_file_before_its_start_resumes_from_a_snapshot(
    tmp_path, volume, monkeypatch, reads_before_start: bool
) -> None:
    settings = tmp_path / "settings.json"
    settings.write_text('{"decay": 0.5}')

    def start(training: Training):
        app = ModuleType(APP_MODULE)
        monkeypatch.setitem(sys.modules, APP_MODULE, app)
        exec(CACHING_APP, vars(app))
        training.strategy.next_rate = app.make_schedule(settings)
        if reads_before_start:
            app.read_settings(settings)
        return training.begin()

    def play_four(training: Training) -> None:
        start(training)
        for _ in range(4):
            training.strategy.next_rate()
            training.play(1)
        obstacle = "" if reads_before_start else f"the cache of {APP_MODULE}.read_settings has changed"
        assert training.sizes.journal_state.obstacle == obstacle

    with second_process(tmp_path, play_four, retention.Rule(rounds=3)) as training:
        start(training)
        assert training.state == (([3] if reads_before_start else []), [])
        assert training.strategy.next_rate() == (0.5**4 if reads_before_start else 0.5)


def test_a_lasting_doubt_after_a_discard_keeps_the_replies_again(training, volume) -> None:
    training.write("log.txt", RUN_ID)
    volume.free = 3 * MEGA
    training.play(1)
    volume.free = volume.total
    training.write(DATED_FILE)
    training.play(3)
    assert training.state == ([1], [4])
    (training.place / "app" / DATED_FILE).unlink()
    training.play(3)
    assert training.state == ([1], [7])
    assert not training.sizes.journal_state.yields_when_short


@pytest.mark.parametrize(("name", "text", "state"), [(DATED_FILE, "", ([], [])), ("log", RUN_ID, ([3], []))])
def test_a_write_that_waits_in_the_middle_of_a_round_releases_the_spare(training, name, text, state) -> None:
    training.write(name, text)
    training.play(4)
    assert training.state == ([], [3])
    training.journal.disk_space.start_waiting("reply of north", MEGA, "a reply waits")
    waiting.until(lambda: not training.journal.list_spares())
    assert training.state == state
