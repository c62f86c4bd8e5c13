"""A restarted script has the files of an undisturbed one, or its loss is reported.

`tests/loopback/clients/test_script_restarts.py` runs whole clients.
"""

import contextlib
import errno
import itertools
import json
import logging
import os
import shutil
import sqlite3
from pathlib import Path

import pytest
from flwr.app import ConfigRecord, RecordDict

from edge_agent.client.scripts import copies, files
from federation.system import durable
from tests.fakes import script_shapes, sync_stamps, system_calls
from tests.fakes.script_shapes import CREATE, FOLDER, IMPORTS, ROUND

LARGE = "x" * 60_000


class Killed(BaseException):
    pass


class Script:
    """Plays the client: it loads the script, and commits the state after each whole message."""

    def __init__(self, place: Path, beginning: str = FOLDER + CREATE) -> None:
        self.directory, self.code = place / "app", f"{IMPORTS}{beginning}\n{ROUND}"
        self.directory.mkdir()
        (place / "kept").mkdir()
        (self.directory / "client.py").write_text(IMPORTS)
        self.committed, self.starts, self.is_used = RecordDict(), 0, False

    def start(self, data_revision: int = 0, *, is_upgrade: bool = False) -> None:
        self.files, self.names = files.ScriptFiles(self.directory, data_revision), {}
        self.state = copy_state(self.committed)
        if self.starts:
            self.files.rewind(
                self.state, is_unused=not self.is_used, must_have_listing=self.is_used and not is_upgrade
            )
        self.starts += 1
        self.run(self.code)
        self.files.resume(lambda: durable.sync_directory(self.directory))

    def run(self, code: str) -> None:
        with contextlib.chdir(self.directory):
            exec(code, self.names)

    def answer(self, code: str, *, is_killed: bool = False, unsaved: tuple = ()) -> object:
        """Return the variable `result`."""
        self.is_used = True
        self.files.begin(self.state)
        self.run(code)
        if not is_killed:
            self.files.save(self.state, list(unsaved))
            self.committed = copy_state(self.state)
        return self.names.get("result")

    def train(self, number: int, **options) -> object:
        return self.answer(f"result = train({number})", **options)

    def read_tree(self) -> dict[str, object]:
        tree = {}
        for path in self.directory.rglob("*"):
            if path.is_symlink():
                tree[str(path)] = path.readlink()
            else:
                tree[str(path)] = path.stat().st_mtime_ns, path.is_file() and path.read_bytes()
        return tree


def copy_state(state: RecordDict) -> RecordDict:
    return RecordDict({name: ConfigRecord(dict(record)) for name, record in state.items()})


@pytest.fixture
def small_limit(monkeypatch) -> None:
    monkeypatch.setattr(copies, "COPIED_BYTES", 50_000)


@pytest.mark.promise("A restarted script has the files of an undisturbed one")
@pytest.mark.parametrize("shape", script_shapes.FILE_SHAPES)
def test_each_shape_survives_a_stop_and_a_kill(tmp_path: Path, shape: str) -> None:
    beginning = script_shapes.FILE_SHAPES[shape]
    want = script_shapes.run_undisturbed(tmp_path / "plain/app", beginning, 3)
    script = Script(tmp_path, beginning)
    script.start()
    got = [script.train(1)]
    script.run("pathlib.Path('state/n.txt').write_text('the code after start_client')")
    script.start()
    got.append(script.train(2))
    script.train(3, is_killed=True)
    script.start()
    got.append(script.train(3))
    assert (got, script.files.obstacle) == (want, "")
    is_repeatable = script_shapes.has_repeatable_load(tmp_path / "twice/app", beginning)
    assert (script.files.lost == []) == is_repeatable
    assert all("(each start changes it)" in loss for loss in script.files.lost)


@pytest.mark.parametrize(
    ("beginning", "is_repeated"),
    [
        ("with open('rows.csv', 'a') as table: table.write('1,2')", False),
        ("pathlib.Path('rows.csv').write_text('b' if isfile('rows.csv') else 'a')", False),
        ("pathlib.Path('rows.csv').write_text('1,2')", True),
        ("log = open('rows.csv', 'a'); print('started', file=log, flush=True)", True),
    ],
    ids=["appended", "other bytes", "written again", "open log"],
)
def test_a_load_that_leaves_other_files_is_a_loss(tmp_path: Path, beginning: str, is_repeated: bool) -> None:
    script = Script(tmp_path, beginning)
    for _ in range(2):
        script.start()
        script.answer("'log' in globals() and log.close()")
    assert script.files.has_repeated_load == is_repeated
    assert script.files.lost == ([] if is_repeated else ["the file rows.csv (each start changes it)"])


@pytest.mark.usefixtures("small_limit")
@pytest.mark.parametrize(
    "beginning",
    [
        "with open('rows.csv', 'a') as table: table.write('x' * 60_000)",
        "os.remove('rows.csv') if isfile('rows.csv') else open('rows.csv', 'w').close()",
        "log, rows = open('rows.csv', 'a'), open('rows.csv'); print('1,2', file=log, flush=True)",
    ],
    ids=["too large for a copy", "removed", "a log that the script reads"],
)
def test_a_load_is_not_repeated_if_it_changes_an_unusual_file(tmp_path: Path, beginning: str) -> None:
    script = Script(tmp_path, beginning)
    for _ in range(2):
        script.start()
        script.answer("'log' in globals() and (log.close(), rows.close())")
    assert not script.files.has_repeated_load and "rows.csv" in script.files.lost[0]


CHANGES = {
    "a removal": "os.remove('state/n.txt')",
    "a removed folder": "shutil.rmtree('state')",
    "new folders": "os.makedirs('a/b/c'); pathlib.Path('a/b/d').write_text('1')",
    "a link": "os.symlink('state/n.txt', 'latest')",
    "a link in place of a folder": "os.rename('state', 'a'); os.symlink(os.path.abspath('a'), 'state')",
    "a folder in place of a file": "os.remove('client.py'); os.mkdir('client.py')",
    "a file in place of a folder": "shutil.rmtree('state'); pathlib.Path('state').write_text('1')",
    "only a time": "os.utime('state/n.txt', (5, 5)); os.utime('state', (7, 7))",
    "a write that keeps size and time": (
        "before = os.stat('state/n.txt'); pathlib.Path('state/n.txt').write_text('1')\n"
        "os.utime('state/n.txt', ns=(before.st_atime_ns, before.st_mtime_ns))"
    ),
    "a name that is not UTF-8": "open(b'\\xff', 'w').close()",
    "a large file": f"pathlib.Path('state/model').write_text('{LARGE}')",
}


@pytest.mark.usefixtures("small_limit")
@pytest.mark.parametrize("is_killed", [False, True], ids=["committed", "killed"])
@pytest.mark.parametrize("change", CHANGES)
def test_a_change_is_put_back_if_it_was_committed(tmp_path: Path, change: str, is_killed: bool) -> None:
    script = Script(tmp_path, f"{FOLDER}if not isfile('state/n.txt'): {CREATE}")
    script.start()
    before = script.read_tree()
    script.answer(CHANGES[change], is_killed=is_killed)
    want = before if is_killed else script.read_tree()
    for _ in range(2):
        script.start()
        assert (script.read_tree(), script.files.lost) == (want, [])


@pytest.mark.usefixtures("small_limit")
@pytest.mark.parametrize("change", ["a large file", "a link in place of a folder", "a removed folder"])
@pytest.mark.parametrize("call", ["rename", "replace", "unlink", "utime", "fsync"])
def test_a_crash_at_any_step_of_a_restart_loses_nothing(tmp_path: Path, call: str, change: str) -> None:
    for visit in itertools.count():
        (place := tmp_path / str(visit)).mkdir()
        script = Script(place, f"{FOLDER}{CREATE}\npathlib.Path('state/model').write_text('initial')")
        script.start()
        script.answer(f"train(1); {CHANGES[change]}")
        want = script.read_tree()
        script.answer("pathlib.Path('trace').write_text('1')", is_killed=True)
        visits = itertools.count()

        def kill(*_, visit: int = visit, visits=visits) -> None:
            if next(visits) >= visit:
                raise Killed

        with pytest.MonkeyPatch.context() as patch, contextlib.suppress(Killed):
            system_calls.before(patch, call, kill)
            script.start()
            break
        script.start()
        assert (script.read_tree(), script.files.lost) == (want, []), visit
    assert script.read_tree() == want


@pytest.mark.linux
def test_the_copies_survive_a_power_cut_in_the_middle_of_a_message(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(os, "fsync", sync_stamps.sync)
    script = Script(tmp_path)
    script.start()
    want = script.train(1)
    script.train(2, is_killed=True)
    sync_stamps.cut(tmp_path, leaves_zeros=True)
    script.start()
    assert ((script.directory / "state/n.txt").read_text(), script.files.lost) == (want, [])


def test_a_damaged_copy_is_reported_and_no_file_is_touched(tmp_path: Path) -> None:
    script = Script(tmp_path, f"{FOLDER}if not isfile('state/n.txt'): {CREATE}")
    script.start()
    script.train(1)
    script.train(2, is_killed=True)
    found = script.read_tree()
    for copy in (tmp_path / "script/copies").iterdir():
        copy.write_bytes(bytes(copy.stat().st_size))
    script.start()
    assert (script.read_tree(), script.files.lost) == (found, ["the file state/n.txt"])
    script.start()
    assert script.files.lost == ["the file state/n.txt"], "the hub may not have heard of it yet"


@pytest.mark.parametrize("mode", ["w", "a"])
def test_an_open_log_keeps_its_lines_and_its_handle(tmp_path: Path, mode: str) -> None:
    script = Script(tmp_path, f"import logging\nlog = logging.FileHandler('log', {mode!r})")
    for line, is_killed in (("first", False), ("interrupted", True), ("last", False)):
        script.start()
        script.names["record"] = logging.makeLogRecord({"msg": line})
        script.answer("log.emit(record)", is_killed=is_killed)
        script.run("log.close()")
        assert (script.files.obstacle, script.files.lost) == ("", [])
    assert (script.directory / "log").read_text().split() == ["first", "interrupted", "last"]


@pytest.mark.usefixtures("small_limit")
@pytest.mark.parametrize(
    ("beginning", "message", "obstacle"),
    [
        (
            "held = sqlite3.connect('a', isolation_level=None); held.execute('create table t (n)')",
            "held.execute('insert into t values (1)')",
            "the open file a",
        ),
        ("import numpy; held = numpy.memmap('a', 'i1', 'w+', shape=9)", "held[3] = 1", "the open file a"),
        (f"open('a', 'a').close(); isfile('b') or pathlib.Path('a').write_text('{LARGE}')", "", ""),
        (f"pathlib.Path('a').write_text('{LARGE}')", "os.truncate('a', 1)", "the large file a"),
        (
            "open('a', 'w').close(); os.link('a', 'b')",
            "os.truncate('b', 1)",
            "the file a (it has a hard link)",
        ),
        ("open('a', 'w').close(); os.link('a', 'b')", "", ""),
    ],
    ids=[
        "database",
        "memory map",
        "unchanged large file",
        "changed large file",
        "changed link",
        "unchanged link",
    ],
)
def test_what_cannot_be_restored_keeps_the_client_running_and_is_reported_after_a_crash(
    tmp_path: Path, beginning: str, message: str, obstacle: str
) -> None:
    script = Script(tmp_path, beginning)
    script.start()
    script.answer(message)
    assert script.files.obstacle == obstacle
    if isinstance(held := script.names.pop("held", None), sqlite3.Connection):
        held.close()
    del held
    found, script.code = script.read_tree(), ""
    script.start()
    assert (script.read_tree(), script.files.lost) == (found, [obstacle] if obstacle else [])


@pytest.mark.usefixtures("small_limit")
def test_a_large_file_that_an_interrupted_message_has_changed_is_reported(tmp_path: Path) -> None:
    script = Script(tmp_path, FOLDER)
    script.start()
    script.answer(CHANGES["a large file"])
    script.answer("os.truncate('state/model', 55_000)", is_killed=True)
    script.start()
    assert script.files.lost == ["the file state/model"]
    assert (script.directory / "state/model").stat().st_size == 55_000


@pytest.mark.usefixtures("small_limit")
def test_the_file_that_each_message_changes_keeps_its_copy_among_many_checkpoints(tmp_path: Path) -> None:
    script = Script(tmp_path, FOLDER)
    script.start()
    for number in range(20):
        checkpoint = f"pathlib.Path('{number}').write_text('{number}')"
        script.answer(f"{checkpoint}; pathlib.Path('b').write_text('x' * 20_000 + '{number}')")
    script.answer("os.remove('b')", is_killed=True)
    script.start()
    assert ((script.directory / "b").stat().st_size, script.files.lost) == (20_002, [])
    assert sum(copy.stat().st_size for copy in (tmp_path / "script/copies").iterdir()) < 3 * 50_000


@pytest.mark.usefixtures("small_limit")
@pytest.mark.parametrize("evaluation", ["pass", "pathlib.Path('scores').write_text('x' * 40_000)"])
def test_an_evaluation_does_not_cost_the_state_its_copy(tmp_path: Path, evaluation: str) -> None:
    script = Script(tmp_path, FOLDER)
    script.start()
    for number in range(6):
        state = f"pathlib.Path('b').write_text('x' * 20_000 + '{number}')"
        script.answer(f"{state}; pathlib.Path('{number}').write_text('{number}' * 12_000)")
        script.answer(evaluation)
    script.answer("os.remove('b')", is_killed=True)
    script.start()
    assert ((script.directory / "b").read_text()[-2:], script.files.lost) == ("x5", [])


@pytest.mark.usefixtures("small_limit")
@pytest.mark.parametrize("image", ["{0}.png", "images/{0}.npy", "images/{0}/0.png"])
def test_many_small_files_of_the_load_do_not_cost_the_state_its_copy(tmp_path: Path, image: str) -> None:
    unpack = f"for path in map(pathlib.Path, map({image!r}.format, range(40))):\n"
    unpack += "    path.parent.mkdir(parents=True, exist_ok=True); path.write_text('image')\n"
    script = Script(tmp_path, f"{unpack}pathlib.Path('state.npy').write_text('x' * 8_000)")
    script.start()
    script.answer("pathlib.Path('state.npy').write_text('y' * 8_000)")
    assert script.files.obstacle == ""


@pytest.mark.usefixtures("small_limit")
def test_the_copies_of_a_load_fill_their_limit_and_no_more(tmp_path: Path) -> None:
    script = Script(tmp_path, "for name in 'abc': pathlib.Path(name).write_text(name * 25_000)")
    (script.directory / "client.py").unlink()
    script.start()
    assert sum(path.stat().st_size for path in tmp_path.rglob("copies/*")) == 50_000


@pytest.mark.usefixtures("small_limit")
def test_the_newest_checkpoint_has_a_copy_when_not_all_fit(tmp_path: Path) -> None:
    script = Script(tmp_path, FOLDER)
    script.start()
    for number in range(1, 4):
        write = f"pathlib.Path('{number}.pt').write_text('{number}' * 30_000)"
        script.answer(f"{write}; os.utime('{number}.pt', ({number}, {number}))")
    script.answer("os.remove('3.pt')", is_killed=True)
    script.start()
    assert ((script.directory / "3.pt").read_text(), script.files.lost) == ("3" * 30_000, [])


@pytest.mark.usefixtures("small_limit")
def test_a_file_that_messages_change_keeps_its_copy_when_a_later_load_adds_smaller_ones(tmp_path) -> None:
    script = Script(tmp_path, "if not isfile('state.pt'): pathlib.Path('state.pt').write_text('0' * 30_000)")
    script.start()
    script.answer("pathlib.Path('state.pt').write_text('1' * 30_000)")
    script.code += "\npathlib.Path('rows.csv').write_text('x' * 25_000)"
    script.start()
    script.start()
    assert (script.directory / "state.pt").read_text() == "1" * 30_000
    assert script.files.is_rewound and not script.files.obstacle


@pytest.mark.usefixtures("small_limit")
def test_a_folder_of_data_does_not_cost_the_state_in_another_folder_its_copy(tmp_path: Path) -> None:
    load = "os.mkdir('images'); os.mkdir('models'); pathlib.Path('models/a.npy').write_text('x' * 8_000)\n"
    script = Script(tmp_path, f"{load}for number in range(40): open(f'images/{{number}}.npy', 'w').close()")
    script.start()
    script.answer("pathlib.Path('models/a.npy').write_text('y' * 8_000)")
    assert script.files.obstacle == ""


def test_an_interrupted_change_of_a_hard_link_is_reported_and_keeps_the_link(tmp_path: Path) -> None:
    script = Script(tmp_path, "if not isfile('a'): open('a', 'w').close(); os.link('a', 'b')")
    script.start()
    script.answer("os.truncate('a', 1)", is_killed=True)
    script.start()
    assert script.files.lost == ["the file a (it has a hard link)"]
    assert (script.directory / "a").samefile(script.directory / "b")


@pytest.mark.parametrize("at_the_load", [False, True])
def test_a_file_that_vanishes_during_a_scan_does_not_end_rollbacks(
    tmp_path, monkeypatch, at_the_load
) -> None:
    open_path = Path.open

    def remove_before_reading(path: Path, mode: str = "r", *arguments, **options):
        if (path.name, mode) == ("temporary", "rb"):
            path.unlink()
        return open_path(path, mode, *arguments, **options)

    monkeypatch.setattr(Path, "open", remove_before_reading)
    create = "\npathlib.Path('temporary').write_text('1')"
    script = Script(tmp_path, FOLDER + CREATE + (create if at_the_load else ""))
    script.start()
    script.answer("train(1)" + ("" if at_the_load else create))
    want, script.code = script.train(2, is_killed=True), script.code.replace(create, "")
    script.start()
    assert (script.train(2), script.files.obstacle, script.files.lost) == (want, "", [])


def test_a_message_is_rolled_back_only_once(tmp_path: Path) -> None:
    script = Script(tmp_path)
    script.start()
    for is_kept in (False, True):
        script.answer("pathlib.Path('has-crashed').touch()", is_killed=True)
        script.start()
        assert (script.directory / "has-crashed").exists() == bool(script.files.lost) == is_kept


def test_crashes_in_different_messages_or_without_a_write_are_all_rolled_back(tmp_path: Path) -> None:
    script = Script(tmp_path)
    script.start()
    for number in (1, 2):
        script.train(number, is_killed=True)
        script.start()
        script.answer("pass", is_killed=True)
        script.start()
        result = script.train(number)
    assert (result, script.files.lost) == ("0<round 1, None><round 2, None>", [])


def test_each_further_attempt_begins_with_the_files_before_the_failed_one(tmp_path: Path) -> None:
    script = Script(tmp_path)
    script.start()
    script.train(1)
    before = copy_state(script.state)
    first = script.train(2)
    for _ in range(3):
        script.state = copy_state(before)
        assert (script.train(2), script.files.lost) == (first, [])


def test_a_successful_second_attempt_is_no_loss(tmp_path: Path) -> None:
    script = Script(tmp_path)
    script.start()
    before = copy_state(script.state)
    script.train(1)
    script.state = before
    script.train(1)
    script.train(2)
    assert script.files.lost == []


def test_a_first_load_does_not_count_as_repeated(tmp_path: Path) -> None:
    script = Script(tmp_path)
    script.start()
    assert not script.files.has_repeated_load


def test_a_training_that_starts_over_gets_the_files_of_the_load(tmp_path: Path) -> None:
    script = Script(tmp_path)
    script.start()
    first = script.train(1)
    script.state = RecordDict()
    assert script.train(1) == first


@pytest.mark.parametrize("has_answered", [False, True])
def test_a_dated_folder_keeps_the_client_running(tmp_path: Path, has_answered: bool) -> None:
    script = Script(tmp_path, "folder = pathlib.Path(os.urandom(4).hex()); folder.mkdir()")
    message = "(folder / 'n').write_text('1'); os.utime(folder, (5, 5))"
    script.start()
    if has_answered:
        script.answer(message)
        assert not script.files.obstacle
    script.start()
    script.answer(message)
    assert "a name that differs between starts" in script.files.obstacle
    assert bool(script.files.lost) == has_answered


@pytest.mark.parametrize("has_changed_a_file", [False, True])
def test_a_script_with_unsaved_variables_keeps_its_own_checkpoint(tmp_path, has_changed_a_file: bool) -> None:
    script = Script(tmp_path, f"{FOLDER}seen = isfile('state/n.txt')")
    script.start()
    for _ in range(2):
        script.answer("train(1)" if has_changed_a_file else "pass", unsaved=("self.lock",))
    assert not (tmp_path / "script/copies").exists()
    script.start()
    assert script.names["seen"] == bool(script.files.lost) == has_changed_a_file


def test_other_data_return_what_was_aside_and_delete_the_copies(tmp_path: Path) -> None:
    script = Script(
        tmp_path, f"{FOLDER}if not isfile('state/n.txt'): pathlib.Path('state/n.txt').write_text('Ada')"
    )
    script.start()
    script.answer("pathlib.Path('state/n.txt').write_text('without her')")
    code, script.code = script.code, "raise OSError('the load has failed')"
    with pytest.raises(OSError, match="has failed"):
        script.start()
    script.code = code
    script.start(data_revision=1)
    assert ((script.directory / "state/n.txt").read_text(), script.files.lost) == ("without her", [])
    assert not [path for path in tmp_path.rglob("*") if path.is_file() and b"Ada" in path.read_bytes()]


def test_a_load_on_other_data_that_overwrites_a_changed_file_is_reported(tmp_path: Path) -> None:
    script = Script(tmp_path)
    script.start()
    script.train(1)
    script.start(data_revision=1)
    assert (script.files.lost, script.files.dropped) == ([], ["the file state/n.txt"])

    # 0.13.0 stores the same, and ignores a listing with any other field.
    (file,) = tmp_path.rglob("kept/script-files")
    stored = json.loads(file.read_text())
    assert stored.keys() == {"token", "data_revision", "listing", "first_names", "lost"}
    assert stored["lost"] == ["the file state/n.txt, because the data have changed"]
    script.start(data_revision=1)
    assert (script.files.lost, script.files.dropped) == ([], ["the file state/n.txt"])


@pytest.mark.parametrize("overwrites", [False, True])
def test_the_work_of_an_older_client_is_never_rolled_back(tmp_path: Path, overwrites: bool) -> None:
    """That client has deleted the listing, has left its own, and has kept the record in the state."""
    script = Script(tmp_path, f"{FOLDER}if {overwrites} or not isfile('state/n.txt'): {CREATE}")
    script.start()
    script.train(1)
    shutil.rmtree(tmp_path / "kept")
    (tmp_path / "kept").mkdir()
    status = (script.directory / "client.py").stat()
    loaded = {"loaded": {"client.py": [status.st_size, status.st_mtime_ns]}, "changed": {}}
    (tmp_path / "script-files.json").write_text(json.dumps(loaded))
    script.run("train(2)")
    script.start(is_upgrade=True)
    assert script.files.lost == (["the file state/n.txt"] if overwrites else [])
    script.start()
    assert ("<round 1, None><round 2, None>" in script.train(3)) != overwrites


def test_a_missing_listing_is_reported(tmp_path: Path) -> None:
    script = Script(tmp_path, FOLDER)
    script.start()
    script.train(1)
    (tmp_path / "kept/script-files").write_bytes(b"")
    script.start()
    assert script.files.lost == ["the script's files"]


@pytest.mark.linux
@pytest.mark.parametrize("at_the_load", [False, True])
def test_a_full_disk_only_keeps_the_client_running(tmp_path: Path, monkeypatch, at_the_load: bool) -> None:
    script = Script(tmp_path)
    if not at_the_load:
        script.start()
    system_calls.fail(
        monkeypatch, "fsync", errno.ENOSPC, lambda fd: "copies" in Path(f"/dev/fd/{fd}").resolve().parts
    )
    if at_the_load:
        script.start()
    assert script.train(1) == "0<round 1, None>"
    assert "No space left" in script.files.obstacle


def test_the_latest_checkpoint_is_still_the_one_that_has_changed_last(tmp_path: Path) -> None:
    script = Script(tmp_path, FOLDER)
    script.start()
    for seconds, name in enumerate(("9", "10", "2"), 1):
        script.answer(
            f"pathlib.Path('state/{name}').write_text('1'); os.utime('state/{name}', ({seconds},) * 2)"
        )
    script.start()
    assert script.answer("result = max(sorted(glob.glob('state/*')), key=os.path.getctime)") == "state/2"
