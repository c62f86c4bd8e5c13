"""Beginnings of Flower scripts, which treat their state file or their random numbers in different ways."""

import contextlib
import pathlib

IMPORTS = "import glob, os, pathlib, shutil, sqlite3, tarfile, zipfile\nfrom os.path import isfile\n"
CREATE = "pathlib.Path('state/n.txt').write_text('0')"
FOLDER = "os.makedirs('state', exist_ok=True)\n"
BOTH = f"open('first', 'w').close(); {CREATE}"
CACHE = "def load():\n    if not isfile('first'):\n        open('first', 'w').close()\n    return [1]\n"
_OVERWRITING = {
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
        "with tarfile.open('../a.tar') as archive:\n"
        "    archive.extraction_filter = getattr(tarfile, 'data_filter', None)\n"  # from Python 3.11.4 on
        "    archive.extractall()\n"
        "del archive"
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
_SPARING = {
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
_FURTHER = {
    "with a counter that it has read": (
        f"{FOLDER}if not isfile('state/n.txt'): {CREATE}\n"
        "EARLIER = len(pathlib.Path('state/n.txt').read_text())"
    ),
    "after a question that decides nothing": f"{FOLDER}print(isfile('state/n.txt'))\n{CREATE}",
    "in both branches": f"{FOLDER}if not isfile('first'):\n    {BOTH}\nelse:\n    {CREATE}",
    "with a backup of what it has read": (
        f"{FOLDER}if isfile('state/n.txt'):\n    text = pathlib.Path('state/n.txt').read_text()\n"
        "    os.replace('state/n.txt', 'old'); pathlib.Path('state/n.txt').write_text(text)"
    ),
}
FILE_SHAPES = (
    {f"overwriting: {name}": code for name, code in _OVERWRITING.items()}
    | {f"sparing: {name}": code for name, code in _SPARING.items()}
    | _FURTHER
)
ROUND = """
def train(number):
    with open('state/n.txt', 'a') as file:
        file.write(f'<round {number}, {globals().get("EARLIER")}>')
    return pathlib.Path('state/n.txt').read_bytes().rpartition(b'\\0')[2].decode()
"""
"""Follows a shape. It returns the file's text, without the archive that one shape begins it with."""


def run_undisturbed(directory: pathlib.Path, shape: str, rounds: int) -> list[str]:
    """Return what the rounds give in plain Python, without Hanse."""
    directory.mkdir(parents=True)
    (directory / "client.py").write_text(IMPORTS)
    names: dict = {}
    with contextlib.chdir(directory):
        exec(f"{IMPORTS}{shape}\n{ROUND}", names)
        return [names["train"](number) for number in range(1, rounds + 1)]


def has_repeatable_load(directory: pathlib.Path, shape: str) -> bool:
    """Return whether a second load in plain Python leaves the files that the first one has left."""
    directory.mkdir(parents=True)
    (directory / "client.py").write_text(IMPORTS)
    trees = []
    for _ in range(2):
        with contextlib.chdir(directory):
            exec(f"{IMPORTS}{shape}", {})
        # Bytecode is not state, and it contains the second in which its source was written.
        files = [path for path in directory.rglob("*") if path.is_file() and path.suffix != ".pyc"]
        trees.append({path: path.read_bytes() for path in files})
    return trees[0] == trees[1]


DRAWS = [
    "pass",
    "np.random.shuffle(order)",
    "np.random.seed(1); np.random.shuffle(order)",
    "np.random.seed(seed=0); np.random.shuffle(order)",
    "np.random.seed(None); np.random.shuffle(order)",
    "np.random.seed(1); np.random.seed(); np.random.shuffle(order)",
    "np.random.shuffle(order); np.random.seed(1)",
    "np.random.seed()",
    "random.shuffle(order)",
    "random.seed(0); random.shuffle(order)",
    "np.random.seed(0); random.shuffle(order)",
    "np.random.default_rng().shuffle(order)",
    "np.random.default_rng(0).shuffle(order)",
    "np.random.RandomState(0).shuffle(order)",
    "np.random.RandomState().shuffle(order)",
    "np.random.RandomState(seed=None).shuffle(order)",
    "np.random.RandomState(\n).shuffle(order)",
    "np.random.RandomState(  # für alle\n    seed = None,\n).shuffle(order)",
    "größe = 1; np.random.RandomState(\n    größe\n).shuffle(order)",
    "(np.random\n    .RandomState(seed=0)\n    .shuffle(order))",
    "np.random.RandomState(np.random.PCG64()).shuffle(order)",
    "np.random.RandomState(0); random.Random().shuffle(order)",
    "for seed in range(100): np.random.RandomState(seed).shuffle(order)",
    "np.random.Generator(np.random.PCG64()).shuffle(order)",
    "seed = None; np.random.Generator(np.random.PCG64(seed)).shuffle(order)",
    "np.random.Generator(np.random.PCG64(3)).shuffle(order)",
    "random.Random().shuffle(order)",
    "random.Random(0).shuffle(order)",
    "shuffler = random.Random(0); shuffler.seed(); shuffler.shuffle(order)",
    "import tempfile; tempfile._RandomNameSequence().rng.random()",
    "for_batches = np.random.default_rng()",
    "from numpy.random import default_rng; default_rng(None).shuffle(order)",
]
