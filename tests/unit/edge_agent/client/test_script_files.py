"""Which files of a script a restart overwrites. A real second start is the oracle for each prediction."""

import contextlib
import dbm.dumb
import os
import pathlib
import shelve
import tarfile
import zipfile

import pytest
import structlog

from edge_agent.client import script_files

IMPORTS = "import glob, os, pathlib, shutil, sqlite3, tarfile, zipfile\nfrom os.path import isfile\n"
CREATE = "pathlib.Path('state/n.txt').write_text('0')"
FOLDER = "os.makedirs('state', exist_ok=True)\n"
BOTH = f"open('first', 'w').close(); {CREATE}"
CACHE = "def load():\n    if not isfile('first'):\n        open('first', 'w').close()\n    return [1]\n"
OVERWRITING = {
    "always": FOLDER + CREATE,
    "after a question about its folder": f"if not os.path.exists('state'): os.mkdir('state')\n{CREATE}",
    "by a copy": FOLDER + "shutil.copy('client.py', 'state/n.txt')",
    "by a rename": FOLDER + "pathlib.Path('new').write_text('0'); os.replace('new', 'state/n.txt')",
    "with its folder": "shutil.rmtree('state', ignore_errors=True)\n" + FOLDER,
    "if it exists": FOLDER + "if os.path.exists('state/n.txt'):\n    os.remove('state/n.txt')",
    "if its folder exists": "if pathlib.Path('state').is_dir():\n    shutil.rmtree('state')\n" + FOLDER,
    "after a backup": f"{FOLDER}try: shutil.copy('state/n.txt', 'old')\nexcept OSError: pass\n{CREATE}",
    "by its own method": FOLDER + "path = pathlib.Path('state/n.txt')\nif path.exists(): path.unlink()",
    "before a question": f"{FOLDER}{CREATE}\nassert isfile('state/n.txt')",
    "unseen, before it reads the size": f"{FOLDER}os.system('echo 0 > state/n.txt'); os.stat('state/n.txt')",
    "after a search for other files": f"{FOLDER}if not glob.glob('state/*.csv'): {CREATE}",
    "after a search in another folder": f"{FOLDER}if not list(pathlib.Path().glob('*.txt')): {CREATE}",
    "after a cleanup": f"{FOLDER}for old in pathlib.Path('state').glob('*'): old.unlink()\n{CREATE}",
    "before a search": f"{FOLDER}{CREATE}\nif not glob.glob('state/*'): raise SystemExit",
    "by a rename before a question": (
        f"{FOLDER}open('new', 'w').close(); os.replace('new', 'state/n.txt'); isfile('state/n.txt')"
    ),
    "after a cleanup of what it has found": (
        f"{FOLDER}found = glob.glob('state/*')\nif found:\n    for old in found: os.remove(old)\n{CREATE}"
    ),
    "by a rename of a new temporary file": (
        f"{FOLDER}open('new', 'x').close(); os.replace('new', 'state/n.txt')"
    ),
    "in a branch, and again after it": (
        f"{FOLDER}if not isfile('first'): open('first', 'w').close(); {CREATE}\n{CREATE}"
    ),
    "while another file stays missing": f"{FOLDER}if not isfile('first'): {CREATE}",
    "with a file that each start removes": (
        f"{FOLDER}pathlib.Path('first').unlink(missing_ok=True)\n"
        f"if not isfile('first'): open('first', 'w').close(); {CREATE}"
    ),
    "by a rename of a new file that it has read": (
        f"{FOLDER}open('new', 'w').close(); open('new').close(); os.replace('new', 'state/n.txt')"
    ),
    "because another file exists": f"{FOLDER}if isfile('client.py'): {CREATE}",
    "because a folder is no file": f"{FOLDER}if not isfile('state'): {CREATE}",
    "after a function that returns early": (
        f"{FOLDER}def mark():\n    if isfile('first'): return\n    open('first', 'w').close()\n"
        f"mark()\n{CREATE}"
    ),
    "after a branch in its function": (
        f"{FOLDER}def prepare():\n    if not isfile('first'): open('first', 'w').close()\n"
        f"    {CREATE}\nprepare()"
    ),
    "under another flag": (
        f"{FOLDER}is_new = not isfile('first')\nis_fresh = True\n"
        f"if is_new: open('first', 'w').close()\nif is_fresh: {CREATE}"
    ),
    "from an archive": (
        "with tarfile.open('../a.tar', 'w') as archive: archive.add('client.py', 'state/n.txt')\n"
        "with tarfile.open('../a.tar') as archive: archive.extractall(filter='data')"
    ),
    "after a new folder": f"try: os.mkdir('state')\nexcept FileExistsError: pass\n{CREATE}",
    "despite any error": f"try: {FOLDER.strip()}; {CREATE}\nexcept OSError: pass",
    "after a function that fills its own cache": (
        f"{FOLDER}{CACHE}def main():\n    rows = load()\n    if not rows:\n        return\n"
        f"    {CREATE}\nmain()"
    ),
    "after a function that creates its own folder": (
        "def prepare():\n    if not os.path.isdir('state'):\n        os.mkdir('state')\n    return True\n"
        f"if prepare():\n    {CREATE}"
    ),
    "in the function that a condition calls": (
        f"{FOLDER}def prepare():\n    isfile('first'); {CREATE}\nif prepare():\n    pass\n"
        "open('first', 'w').close()"
    ),
    "in a main function": (
        f"{FOLDER}def main():\n    isfile('first'); {CREATE}\nif __name__ != 'library': main()\n"
        "open('first', 'w').close()"
    ),
    "after a handler": (
        f"{FOLDER}try: open('first').close()\nexcept OSError:\n    open('first', 'w').close()\n{CREATE}"
    ),
    "in a try that has asked": f"{FOLDER}try:\n    isfile('first')\n    {BOTH}\nexcept OSError:\n    pass",
    "finally": f"{FOLDER}try: open('first').close()\nexcept OSError: pass\nfinally: {BOTH}",
    "because a search has found files": f"{FOLDER}if glob.glob('*.py'): {BOTH}",
    "while a folder stays empty": f"{FOLDER}os.makedirs('a', exist_ok=True)\nif not os.listdir('a'): {BOTH}",
    "if an import fails": (
        f"{FOLDER}pathlib.Path('part.py').write_text('import missing_part')\nimport sys\n"
        "sys.dont_write_bytecode, before = False, sys.dont_write_bytecode\n"
        "from importlib.machinery import SourceFileLoader\n"
        f"try: exec(SourceFileLoader('part', 'part.py').get_code('part'))\nexcept ImportError: {CREATE}\n"
        "sys.dont_write_bytecode = before"
    ),
    "under a constant argument": (
        f"{FOLDER}{CACHE}def prepare(rows, resets):\n    if resets:\n        {CREATE}\nprepare(load(), True)"
    ),
    "whatever its argument says": (
        f"{FOLDER}def prepare(is_new):\n    {BOTH}\nis_new = not isfile('first')\nprepare(is_new)"
    ),
    "after a cache that returns a variable": (
        f"{FOLDER}def load():\n    try:\n        rows = [pathlib.Path('first').read_text()]\n"
        "    except OSError:\n        rows = [pathlib.Path('first').write_text('')]\n    return rows\n"
        f"if load():\n    {CREATE}"
    ),
    "by a setting in a file": f"{FOLDER}if pathlib.Path('client.py').read_text():\n    {CREATE}",
    "by what it has just written": (
        f"{FOLDER}{CREATE}\nif pathlib.Path('state/n.txt').read_text() == '0':\n    {CREATE}"
    ),
    "without its source": (
        f"{FOLDER}os.rename('client.py', 'a'); isfile('b'); {CREATE}; os.rename('a', 'client.py')"
    ),
    "before it appends": f"{FOLDER}{CREATE}\nopen('state/n.txt', 'a').close()",
}
SPARING = {
    "untouched": FOLDER,
    "appended": FOLDER + "with open('state/n.txt', 'a') as log: log.write('started')",
    "if missing": f"{FOLDER}if not isfile('state/n.txt'): {CREATE}",
    "by a flag": f"{FOLDER}is_new = not pathlib.Path('state/n.txt').exists()\nif is_new: {CREATE}",
    "after an error": f"{FOLDER}try: open('state/n.txt').close()\nexcept FileNotFoundError: {CREATE}",
    "if not listed": f"{FOLDER}if 'n.txt' not in os.listdir('state'): {CREATE}",
    "if not matched": f"{FOLDER}if not glob.glob('state/n.txt'): {CREATE}",
    "if no wildcard matches": f"{FOLDER}if not glob.glob('state/*.txt'): {CREATE}",
    "if no path matches": f"{FOLDER}if not list(pathlib.Path('.').glob('state/n*')): {CREATE}",
    "without a status": f"{FOLDER}try: os.stat('state/n.txt')\nexcept OSError: {CREATE}",
    "without its own status": f"{FOLDER}try: pathlib.Path('state/n.txt').stat()\nexcept OSError: {CREATE}",
    "without a size": f"{FOLDER}try: os.path.getsize('state/n.txt')\nexcept OSError: {CREATE}",
    "beside a lock": f"{FOLDER}if not isfile('state/n.txt'): os.mkdir('l'); {CREATE}; shutil.rmtree('l')",
    "resumed and rewritten": (
        f"{FOLDER}path = pathlib.Path('state/n.txt')\n"
        "path.write_text('another start ' + (path.read_text() if path.exists() else ''))"
    ),
    "removed only if empty": (
        f"{FOLDER}path = pathlib.Path('state/n.txt')\n"
        f"if path.exists() and path.stat().st_size == 0: path.unlink()\nif not path.exists(): {CREATE}"
    ),
    "removed only if unreadable": (
        f"{FOLDER}if isfile('state/n.txt'):\n    try: pathlib.Path('state/n.txt').read_text()\n"
        "    except ValueError: os.remove('state/n.txt')"
    ),
    "if missing, before a backup": (
        f"{FOLDER}if not isfile('state/n.txt'): {CREATE}\nshutil.copy('state/n.txt', 'old')"
    ),
    "as an archive that grows": FOLDER + "zipfile.ZipFile('state/n.txt', 'a').close()",
    "if nothing was found": f"{FOLDER}found = sorted(glob.glob('state/*.txt'))\nif not found: {CREATE}",
    "together with a missing file": (
        f"{FOLDER}if not isfile('first'):\n    open('first', 'w').close()\n    {CREATE}"
    ),
    "together with its missing folder": (
        f"def create(): os.mkdir('state'); {CREATE}\nif not pathlib.Path('state').exists():\n    create()"
    ),
    "after an early return": (
        f"{FOLDER}def prepare():\n    if isfile('first'): return\n    {CREATE}\n"
        "    open('first', 'w').close()\nprepare()"
    ),
    "unless it resumes": (
        f"{FOLDER}if isfile('first'):\n    pass\nelse:\n    open('first', 'w').close(); {CREATE}"
    ),
    "by a flag for another file": (
        f"{FOLDER}is_new = not isfile('first')\nif is_new:\n    open('first', 'w').close(); {CREATE}"
    ),
    "without a reset": (
        f"{FOLDER}RESET = False\nif RESET or not isfile('first'):\n    open('first', 'w').close(); {CREATE}"
    ),
    "in a new folder": f"try: os.mkdir('state'); {CREATE}\nexcept FileExistsError: pass",
    "in its own new folder": (
        f"try:\n    pathlib.Path('state').mkdir()\n    {CREATE}\nexcept FileExistsError: pass"
    ),
    "if a function finds another file missing": (
        f"{FOLDER}def has_state():\n    return isfile('first')\nif not has_state():\n    {BOTH}"
    ),
    "if a function has loaded nothing": (
        f"{FOLDER}def load():\n    try: return open('first').close(), 1\n    except OSError: return None, 0\n"
        f"state, number = load()\nif not number:\n    {BOTH}"
    ),
    "if its folder is empty": f"{FOLDER}if not any(pathlib.Path('state').iterdir()): {CREATE}",
    "if a scan finds nothing": f"{FOLDER}if not list(os.scandir('state')): {CREATE}",
    "after a folder was new": f"try: os.mkdir('state')\nexcept FileExistsError: pass\nelse: {CREATE}",
    "unless its folder exists": (
        f"def prepare():\n    try: os.mkdir('state')\n    except FileExistsError: return\n"
        f"    {CREATE}\nprepare()"
    ),
    "after an error about another file": f"{FOLDER}try: open('first').close()\nexcept OSError:\n    {BOTH}",
    "after numpy has missed a table": (
        f"import numpy\n{FOLDER}try: numpy.loadtxt('first')\nexcept OSError:\n"
        f"    numpy.savetxt('first', [1]); {CREATE}"
    ),
    "unless a try returns": (
        f"{FOLDER}def load():\n    try: return open('first').close()\n    except OSError: pass\n"
        f"    {BOTH}\nload()"
    ),
    "if a search misses another file": f"{FOLDER}found = glob.glob('fi*')\nif not found:\n    {BOTH}",
    "if a search of all folders is empty": f"{FOLDER}if not list(pathlib.Path().rglob('first')): {BOTH}",
    "if a search of some folders is empty": f"{FOLDER}if not glob.glob('st*/*.txt'): {BOTH}",
    "if another file is not listed": f"{FOLDER}if 'first' not in os.listdir():\n    {BOTH}",
    "without a latest file": f"{FOLDER}try: max(glob.glob('fi*'))\nexcept ValueError:\n    {BOTH}",
    "by a derived variable": (
        f"{FOLDER}found = glob.glob('fi*')\nlatest: str = max(found, default='')\nif not latest:\n    {BOTH}"
    ),
    "by a flag that a branch sets": (
        f"{FOLDER}is_new = True\nif isfile('first'):\n    is_new = False\nif is_new:\n    {BOTH}"
    ),
    "in a conditional expression": (
        f"{FOLDER}def create(): {BOTH}\nstate = 1 if isfile('first') else create()"
    ),
    "after an or": f"{FOLDER}def create(): {BOTH}\nstate = isfile('first') or create()",
    "if a function has created its folder": (
        "def create():\n    if os.path.isdir('state'):\n        return False\n    os.mkdir('state')\n"
        f"    return True\nif create():\n    {CREATE}"
    ),
    "by a flag in a tuple": (
        "def create():\n    resumes = os.path.exists('state')\n    os.makedirs('state', exist_ok=True)\n"
        f"    return 'state', resumes\nfolder, old = create()\nif not old:\n    {CREATE}"
    ),
    "by an argument": (
        f"def prepare(resuming):\n    if not resuming:\n        {CREATE}\n"
        f"old = os.path.isdir('state')\n{FOLDER}prepare(old)"
    ),
    "by a question in an argument": (
        f"def prepare(fresh):\n    {FOLDER}    if fresh:\n        {CREATE}\n"
        "prepare(fresh=not os.path.exists('state'))"
    ),
    "by what a message has written": (
        f"{FOLDER}def load():\n    if not isfile('state/n.txt'):\n        {CREATE}\n"
        f"    return pathlib.Path('state/n.txt').read_text()\nif load() == '0':\n    {CREATE}"
    ),
    "without a link": f"{FOLDER}if not os.path.lexists('state/n.txt'): {CREATE}",
    "touched": FOLDER + "pathlib.Path('state/n.txt').touch()",
    "beside an unchanged file": FOLDER + "pathlib.Path('settings.txt').write_text(str(os.urandom(4)))",
}


class Script:
    def __init__(self, tmp_path: pathlib.Path, beginning: str, *, predicts: bool = True) -> None:
        self.directory, self._predicts = tmp_path / "app", predicts
        self.directory.mkdir()
        self.source = self.directory / "client.py"
        self.source.write_text(IMPORTS + beginning)
        self.state = self.directory / "state/n.txt"

    def start(self) -> None:
        record = self.directory.with_name("record.json")
        self.files = script_files.ScriptFiles(self.directory, record, predicts=self._predicts)
        with contextlib.chdir(self.directory), self.files.loading():
            exec(compile(self.source.read_text(), str(self.source), "exec"), {})

    def answer(self, content: str = "the work of a round") -> tuple[bool, list[str]]:
        """Return whether a loss was reported, and the files that prevent a stop."""

        def train(*_) -> None:
            with self.state.open("a") as file:
                file.write(content)

        losses, endangered = [], []
        self.files.around(train, lambda: losses.append(True), endangered.append)(None, None)
        return bool(losses), endangered


@pytest.mark.parametrize("case", [*OVERWRITING, *SPARING])
def test_the_first_start_predicts_what_the_second_one_does(tmp_path, case: str) -> None:
    script, exists = Script(tmp_path, (OVERWRITING | SPARING)[case]), os.path.exists
    script.start()
    prediction = script.answer()
    script.start()
    is_lost = not script.state.exists() or "the work of a round" not in script.state.read_text()
    assert is_lost == (case in OVERWRITING)
    endangered = ["state/n.txt"] if is_lost else []
    assert prediction == (False, endangered)
    assert script.files.lost == endangered
    assert script.answer() == (is_lost, endangered)
    assert os.path.exists is exists


@pytest.mark.parametrize("is_reset", [False, True])
@pytest.mark.parametrize("is_counted", [False, True])
def test_a_counter_in_another_file_spares_the_state_if_it_advances(tmp_path, is_reset, is_counted) -> None:
    condition = "True" if is_reset else "not counter.exists()"
    script = Script(
        tmp_path,
        f"{FOLDER}counter = pathlib.Path('counter')\nif {condition}:\n    counter.write_text('0')\n"
        f"if counter.read_text() == '0':\n    {CREATE}",
    )
    script.start()
    if is_counted:
        (script.directory / "counter").write_text("10")
    _, endangered = script.answer()
    script.start()
    is_kept = "the work of a round" in script.state.read_text()
    assert is_kept == (is_counted and not is_reset) == (not endangered)


@pytest.mark.parametrize("more", ["", "; shelf['seen'] = True"])
def test_a_shelf_survives_a_restart_and_does_not_prevent_a_stop(tmp_path, more: str) -> None:
    def count(*_) -> int:
        with shelve.Shelf(dbm.dumb.open(str(script.directory / "shelf"))) as shelf:
            shelf["rounds"] += 1
            shelf["history"] = list(range(300 * shelf["rounds"]))
            return shelf["rounds"]

    beginning = "with shelve.Shelf(dbm.dumb.open('shelf')) as shelf: shelf.setdefault('rounds', 0)"
    script, objections = Script(tmp_path, f"import dbm.dumb, shelve\n{beginning}{more}"), []
    for number in (1, 2, 3):
        script.start()
        app = script.files.around(count, lambda: objections.append("lost"), objections.append)
        assert (app(None, None), objections) == (number, [])


def test_a_start_may_replace_a_backup_with_the_file_that_it_has_read(tmp_path) -> None:
    read = "text = pathlib.Path('state/n.txt').read_text()"
    resume = "os.replace('state/n.txt', 'old'); pathlib.Path('state/n.txt').write_text(text)"
    script = Script(tmp_path, f"{FOLDER}if isfile('state/n.txt'): {read}; {resume}")
    script.start()
    (script.directory / "old").write_text("the backup of a message")
    script.answer()
    script.start()
    assert (script.directory / "old").read_text() == script.state.read_text() == "the work of a round"
    assert script.files.lost == []


@pytest.mark.parametrize("mode", ["a", "w"])
@pytest.mark.parametrize("kind", ["zip", "tar"])
def test_a_start_that_appends_to_an_archive_loses_nothing(tmp_path, kind: str, mode: str) -> None:
    opener, add = ("zipfile.ZipFile", "write") if kind == "zip" else ("tarfile.open", "add")
    beginning = (
        f"with {opener}('archive', {mode!r}) as archive: archive.{add}('client.py', os.urandom(4).hex())"
    )
    script = Script(tmp_path, f"import tarfile\n{beginning}")
    open_archive = zipfile.ZipFile if kind == "zip" else tarfile.open
    script.start()
    endangered = []

    def train(*_) -> None:
        with open_archive(script.directory / "archive", "a") as archive:
            getattr(archive, add)(script.source, "round" * 2000)

    script.files.around(train, pytest.fail, endangered.append)(None, None)
    script.start()
    with open_archive(script.directory / "archive") as archive:
        is_kept = "round" * 2000 in (archive.namelist() if kind == "zip" else archive.getnames())
    assert is_kept == (mode == "a")
    assert script.files.lost == endangered == ([] if is_kept else ["archive"])


@pytest.mark.parametrize(
    "beginning",
    [
        f"print(isfile('state/n.txt'))\n{CREATE}",
        f"if not isfile('first'):\n    open('first', 'w').close(); {CREATE}\nelse:\n    {CREATE}",
        f"if not isfile('first') or os.sep:\n    open('first', 'w').close(); {CREATE}",
    ],
)
def test_a_loss_that_was_not_predicted_is_reported_and_prevents_further_stops(tmp_path, beginning) -> None:
    script = Script(tmp_path, FOLDER + beginning)
    script.start()
    assert script.answer() == (False, [])
    script.start()
    assert script.answer() == (True, ["state/n.txt"])


def test_a_crash_reports_the_loss_without_the_field_even_if_a_start_has_failed_in_between(tmp_path) -> None:
    script = Script(tmp_path, f"{FOLDER}{CREATE}\nassert not isfile('../broken')", predicts=False)
    script.start()
    assert script.answer() == (False, [])
    (tmp_path / "broken").touch()
    with pytest.raises(AssertionError):
        script.start()
    (tmp_path / "broken").unlink()
    script.start()
    assert script.answer() == (True, [])


def test_a_restart_before_any_message_loses_nothing(tmp_path) -> None:
    script = Script(tmp_path, FOLDER + "pathlib.Path('state/n.txt').write_text(str(os.urandom(9)))")
    script.start()
    with script.files.finishing():
        script.state.write_text("written by the code after start_client")
    script.start()
    assert script.files.lost == []


def test_the_end_of_a_script_does_not_hide_the_work_of_a_message(tmp_path) -> None:
    script = Script(tmp_path, FOLDER + CREATE)
    script.start()
    script.answer()
    with script.files.finishing():
        script.state.write_text("the summary")
    script.start()
    assert script.files.lost == ["state/n.txt"]


@pytest.mark.parametrize(
    ("size_bytes", "change", "is_lost"),
    [
        (150_000, "file.read()", False),
        (150_000, "file.read(); file.write('appended')", False),
        (150_000, "file.seek(70_000); file.write('in the middle')", True),
        (150_000, "file.seek(149_999); file.write('at the end')", True),
        (131_072, "file.write('x')", False),
    ],
)
def test_a_large_file_is_judged_by_its_size_and_its_ends(tmp_path, size_bytes, change, is_lost) -> None:
    beginning = f"{FOLDER}if isfile('state/n.txt'):\n    with open('state/n.txt', 'r+') as file: {change}"
    script = Script(tmp_path, beginning)
    script.start()
    script.answer("x" * size_bytes)
    os.utime(script.state, ns=(0, 0))  # two writes can have the same time
    with structlog.testing.capture_logs() as lines:
        script.start()
    assert [line["name"] for line in lines] == (["the file state/n.txt"] if is_lost else [])
