"""Keys are due once, now or at their moment."""

import asyncio

from coordinator.operator.controllers import work_queue


def test_a_key_is_due_once() -> None:
    """However often it was added, and whether its moment has come too."""
    queue = work_queue.WorkQueue(asyncio.Event())
    queue.add(["a", "b"])
    queue.add(["a"])
    queue.add_at("a", 5.0)
    assert queue.take(5.0) == {"a", "b"}
    assert queue.take(9.0) == set()


def test_the_last_moment_counts() -> None:
    """A later one takes the place of an earlier one, and none takes it away."""
    queue = work_queue.WorkQueue(asyncio.Event())
    for moment in (5.0, 7.0):
        queue.add_at("a", moment)
    queue.add_at("b", 6.0)
    queue.add_at("b", None)
    assert queue.next_at() == 7.0
    assert queue.take(6.9) == set()
    queue.forget("a")
    assert queue.next_at() is None
