"""The form of failures in a status, and their causes."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from federation.api.statuses import failure_text
from federation.api.training import ClusterStatus

FRAME = ['  File "ward/task.py", line 9, in load', "    rows[column]"]


def failed(name: str, message: str) -> ClusterStatus:
    return ClusterStatus.model_validate({"name": name, "reason": "ClientAppFailed", "message": message})


def test_one_type_in_one_line_is_one_cause_whatever_file_it_names() -> None:
    entries = [failed(f"s{n:02}", failure_text.message(f"OSError: s{n:02}.csv", FRAME)) for n in range(40)]
    files, column = failure_text.of_clusters(
        [*entries, failed("ulm", failure_text.message("KeyError: 'a'", FRAME))]
    )

    assert files.error_lines()[3:] == ["s03: OSError: s03.csv", "and 36 more of this kind"]
    assert column.line() == "ulm: ward/task.py:9: KeyError: 'a'"


def test_the_message_of_an_older_release_has_its_line() -> None:
    stored = "error 2: <class 'a.B'>:<''age''>.\n  File \"/tmp/h/state/app/ward/task.py\", line 9, in load"

    assert failure_text.of_clusters([failed("ulm", stored)])[0].line() == "ulm: ward/task.py:9: B: 'age'"


def test_a_long_error_leaves_room_for_the_frames() -> None:
    error = "ValueError: " + "x" * 5000

    assert failure_text.fitted(failure_text.message(error, [*FRAME, error]), 1024).split("\n")[1:] == FRAME


@given(st.text())
def test_no_text_of_an_exception_changes_its_location(text: str) -> None:
    message = failure_text.message(f"error 2: <class 'ValueError'>:<'{text}'>", FRAME)
    error, *traceback = message.split("\n")

    assert error.startswith("ward/task.py:9: ValueError")
    assert failure_text.message(error, traceback) == message
    assert failure_text.of_clusters([failed("ulm", message)])[0].location == "ward/task.py:9"
