"""The names of code that the contributors' pages and the modules' docstrings mention exist."""

import functools
import pathlib
import re

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PACKAGES = ("coordinator", "edge_agent", "federation", "hanse")
PAGES = (ROOT / "CONTRIBUTING.md", *sorted((ROOT / "docs/contribute").glob("*.md")))

MENTION = re.compile(r"`([\w./]+)(?:\(\))?`")
STATE_IN_DIAGRAM = re.compile(r"(?<=-> )[A-Z][a-z]\w+")
PROSE = re.compile(r'(?ms)^ *r?""".*?"""|(?:^| )# [^\n]*')

FOREIGN_NAMES = {
    "nobrl",
    "_state.py",
    "Client.py",
    "random.py",
    "vVERSION",
    "mock",
    "flatten_dict",
    "fuse_dicts",
}
FOREIGN_NAMES |= {"d2_log_loss_score", "val/BinaryF1Score", "mlflow.pyfunc.load_model"}
"""Names of other projects, and examples of what users write."""


@functools.cache
def read_sources() -> dict[pathlib.Path, str]:
    files = [path for top in (*PACKAGES, "tests", "tools") for path in (ROOT / top).rglob("*.py")]
    files += [ROOT / "Makefile", ROOT / "pyproject.toml", ROOT / "tools/mutants/groups.toml"]
    files += [ROOT / "federation/wire/hanse.proto", *(ROOT / "crds").glob("*.yaml")]
    files += [*(ROOT / ".github").rglob("*.yaml"), *(ROOT / "simulations/templates").rglob("*.py")]
    return {path: path.read_text("utf-8") for path in files if path.name != pathlib.Path(__file__).name}


@functools.cache
def collect_words() -> frozenset[str]:
    """Return the words of all code and of its paths, without docstrings and comments.

    A test's helper often keeps the earlier name of a function, so only the constants of test files count.
    """
    tokens = set()
    for path, text in read_sources().items():
        tokens.add(str(path.relative_to(ROOT)))
        is_test = path.name.startswith("test_")
        tokens.update(re.findall(r"[A-Z][A-Z_]+", text) if is_test else PROSE.sub("", text).split())
    return frozenset(re.findall(r"\w+", " ".join(tokens)))


def find_stale(text: str) -> list[str]:
    names = {*MENTION.findall(text), *STATE_IN_DIAGRAM.findall(text)}
    return sorted(name for name in names - FOREIGN_NAMES if not exists(name))


def exists(name: str) -> bool:
    if name.partition("/")[0] in (*PACKAGES, "tests", "tools") and "/" in name:
        return (ROOT / name).exists() or (ROOT / f"{name}.py").exists()
    if name.endswith(".py"):
        return any(str(path).endswith(f"/{name}") for path in read_sources())
    return set(re.findall(r"[A-Za-z_]\w*", name)) <= collect_words()


def test_a_stale_name_is_found() -> None:
    text = "`run_of_old`, `plan`, `planning/desired.py`, `hanse/desired.py` and `Journal.rewind_all`"
    assert find_stale(text) == ["Journal.rewind_all", "hanse/desired.py", "run_of_old"]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_a_page_names_only_what_exists(page: pathlib.Path) -> None:
    stale = find_stale(page.read_text("utf-8"))
    assert not stale, ", ".join(stale)


def test_module_docstrings_name_only_what_exists() -> None:
    stale = [
        f"{path.relative_to(ROOT)}: {name}"
        for path, text in read_sources().items()
        if path.relative_to(ROOT).parts[0] in PACKAGES and (docstring := PROSE.match(text))
        for name in find_stale(docstring[0])
    ]
    assert not stale, "\n".join(stale)
