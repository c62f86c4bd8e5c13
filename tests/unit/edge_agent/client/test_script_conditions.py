"""Which lines of a script depend on a condition."""

from edge_agent.client import script_conditions

SCRIPT = """\
is_new = not exists("a")
if is_new:
    create("a")
def prepare():
    if exists("b"):
        return
    create("b")
try:
    mkdir("c")
    create("c/state")
except FileExistsError:
    pass
try:
    mkdir("d")
except OSError:
    pass
"""


def test_each_question_has_the_lines_that_depend_on_it(tmp_path) -> None:
    (source := tmp_path / "client.py").write_text(SCRIPT)
    assert script_conditions.find_branches(str(source)) == {
        1: {range(2, 4)},
        2: {range(2, 4)},
        5: {range(5, 8)},
        9: {range(8, 11)},
    }
