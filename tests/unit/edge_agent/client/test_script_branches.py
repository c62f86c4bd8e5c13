"""Which lines of a script depend on a condition."""

from edge_agent.client import script_branches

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
    assert script_branches.find(str(source)) == {
        1: {range(3, 4)},
        2: {range(3, 4)},
        5: {range(6, 8)},
        9: {range(8, 11), range(11, 13)},
        10: {range(11, 13)},
        14: {range(15, 17)},
    }
