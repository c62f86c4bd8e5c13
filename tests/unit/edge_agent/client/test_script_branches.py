"""Which lines of a script depend on a question. Each script marks them by hand."""

import pytest

from edge_agent.client import script_branches

SCRIPTS = {
    "if": """
if ask():
    create()  # depends
else:  # depends
    load()  # depends
train()
""",
    "early return": """
def prepare():
    if ask():
        load()  # depends
        return  # depends
    create()  # depends
train()
""",
    "main": """
if __name__ == "__main__": ask()
""",
    "conditional expression": """
state = (
    load()  # depends
    if ask()  # depends
    else create()  # depends
)
""",
    "or": """
state = (
    given
    or ask()  # depends
    or create()  # depends
)
""",
    "two operands": """
state = (
    ask()
    or create()  # depends
)
""",
    "the last operand": """
state = (
    given
    or ask()
)
""",
    "handlers": """
try:
    ask()
except OSError:  # depends
    create()  # depends
except:  # depends
    raise  # depends
else:
    load()
finally:
    train()
""",
    "a try that returns": """
def prepare():
    try:
        ask()
        load()
        return
    except OSError:  # depends
        pass  # depends
    create()  # depends
""",
    "an else that returns": """
def prepare():
    try:
        ask()
    except OSError:  # depends
        pass  # depends
    else:  # depends
        return  # depends
    create()  # depends
""",
    "a handler that returns": """
def prepare():
    try:
        ask()
    except OSError:  # depends
        return  # depends
    train()
""",
    "mkdir": """
try:  # depends
    ask()  # depends
except FileExistsError:  # depends
    pass  # depends
else:  # depends
    create()  # depends
    create()  # depends
    create()  # depends
train()
""",
    "mkdir with an early return": """
def prepare():
    try:  # depends
        ask()  # depends
    except FileExistsError:  # depends
        return  # depends
    create()  # depends
""",
    "a question after mkdir": """
try:
    mkdir()
    ask()
except FileExistsError:  # depends
    pass  # depends
""",
    "the first of several operands": """
found = ask()
if found and ready:  # depends
    load()  # depends
is_done = (
    found
    or other  # depends
    or third  # depends
)
""",
    "variables": """
found: list
found = ask()
found = list(found)
other = search()
latest, earliest = found, other
if latest and unrelated:  # depends
    load()  # depends
if other:
    train()
""",
    "flag": """
if ask():
    is_new = False  # depends
if is_new:
    create()  # depends
is_fresh = True
if is_fresh:
    train()
""",
    "data from a branch": """
if ask():
    rows = download()  # depends
if rows:
    train()
""",
}


@pytest.mark.parametrize("case", SCRIPTS)
def test_a_question_has_the_lines_that_depend_on_it(tmp_path, case: str) -> None:
    (source := tmp_path / "client.py").write_text(SCRIPTS[case])
    lines = dict(enumerate(SCRIPTS[case].splitlines(), 1))
    (question,) = (number for number, line in lines.items() if "ask()" in line)
    branches = script_branches.find(str(source)).by_deciding_line.get(question, ())
    assert set().union(*branches) == {number for number, line in lines.items() if "# depends" in line}


def analyze(tmp_path, text: str) -> tuple[script_branches.Branches, set[int]]:
    (source := tmp_path / "client.py").write_text(text)
    marked = {number for number, line in enumerate(text.splitlines(), 1) if "# marked" in line}
    return script_branches.find(str(source)), marked


def test_a_flag_is_followed_into_a_call_but_data_are_not(tmp_path) -> None:
    branches, marked = analyze(
        tmp_path,
        """prepare(rows, is_new, True, *others, resumes=is_new or not resumes, fresh=  # marked
    not ask())  # marked
rows = load()
is_new = ask() is None  # marked
resumes = any(ask())  # marked
resumes = all(ask())  # marked
elsewhere = has_state()
report(elsewhere)
""",
    )
    assert branches.trace_arguments(1) == marked


@pytest.mark.parametrize(
    ("value", "is_flag"),
    [
        *(
            (value, True)
            for value in ("has_state()", "any(a)", "all(a)", "a.exists()", "a and not b", "a > 1")
        ),
        *((value, False) for value in ("load()", "a or b", "[a]")),
    ],
)
def test_a_variable_is_a_flag_if_its_value_looks_true_or_false(tmp_path, value: str, is_flag: bool) -> None:
    branches, marked = analyze(tmp_path, f"def ask():\n    x = {value}  # marked\n    use(x)\n    return x")
    assert (marked <= branches.lines_behind_returned_flags) == is_flag
    assert (marked <= branches.trace_arguments(3)) == is_flag


def test_only_some_branches_depend_on_parameters(tmp_path) -> None:
    branches, marked = analyze(
        tmp_path,
        """
def prepare(self, resumes):
    is_new = not resumes
    if is_new:
        create()  # marked
    if self.logs:
        log()
    try:
        load(resumes)
    except OSError:
        pass
""",
    )
    assert branches.lines_decided_by_parameters == marked
