"""`hanse apply` says what an app needs of the volumes."""

from federation.apps import lock as locks
from hanse.hub.submitting import volume_needs

MACHINES = ("x86_64",)


def test_a_base_model_counts_once_and_a_wheel_also_unpacked() -> None:
    model = locks.LockedRepository("org/base", "main", "c" * 40, (locks.Blob("w", "a" * 64, 14 * 2**30),))
    package = locks.Package("big", "1", MACHINES, (locks.Blob("big-1-py3-none-any.whl", "b" * 64, 2**30),))
    lock = locks.Lock("3.11", MACHINES, (package,), models=(model,))
    sentence = volume_needs.describe(lock, MACHINES, [], (False,))
    assert "17Gi on the hub's PVC" in sentence and "each edge needs about 17Gi" in sentence


def test_a_small_app_gets_no_sentence() -> None:
    lock = locks.Lock("3.11", MACHINES, files=(locks.Blob("table.csv", "a" * 64, 1000),))
    assert volume_needs.describe(lock, MACHINES, [], (False,)) == ""
