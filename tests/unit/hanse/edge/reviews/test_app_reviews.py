"""What a reviewer reads of an app that the hub has sent."""

import pytest

from federation.apps import lock
from hanse.edge.reviews import app_reviews


@pytest.mark.parametrize("files", [{}, {"pylock.toml": b'lock-version = "1.0"\ncreated-by = "pip"\n'}])
def test_an_app_without_a_lock_of_hanse_brings_nothing(files: dict[str, bytes]) -> None:
    assert app_reviews.App(b"", files).packages() == []


def test_a_difference_names_each_changed_file_and_shows_invisible_characters() -> None:
    before = app_reviews.App(b"", {"gone.py": b"", "long.json": b"1\n" * 5001, "same.py": b"a\n"})
    after = app_reviews.App(b"", {"long.json": b"2\n", "new.py": "x\u202e\n".encode(), "same.py": b"a\n"})
    text = "\n".join(app_reviews.difference(before, after))
    for part in ("--- approved/gone.py\n+++ /dev/null", "more than 5,000 lines", "+x\\u202e"):
        assert part in text
    assert "same.py" not in text


def test_a_pretrained_model_that_brings_code_is_marked() -> None:
    files = (lock.Blob("config.json", "5c" * 32, 2), lock.Blob("modeling.py", "6d" * 32, 2))
    locked = lock.Lock(
        "3.11", lock.MACHINES, models=(lock.LockedRepository("lab/net", "main", "a1" * 20, files),)
    )
    (listed,) = app_reviews.App(b"", {lock.FILE: lock.dump(locked)}).packages()
    assert listed.endswith("(with code that is not shown: modeling.py)")
