"""Only an explicit lock gives an app a newer Flower, and only one that passes the self-test."""

import pytest

from federation.apps import bundle
from federation.apps import lock as locks
from hanse.apps import on_clusters
from hanse.apps.checks import host_conflicts
from hanse.apps.packages import locking
from hanse.common.session.errors import Refused
from tests.fakes import other_flowers, resources
from tests.unit.hanse.apps import locked_apps
from tests.unit.hanse.apps.locked_apps import IMAGES, write_app

index, notes, session = locked_apps.index, locked_apps.notes, locked_apps.session


@pytest.mark.slow
def test_an_automatic_lock_keeps_hanses_flower_and_stays_valid(tmp_path, session) -> None:
    app = write_app(tmp_path, "flwr>=1.99", "curves")
    locking.ensure(session, app, IMAGES)
    assert locking.check(app).versions == {"curves": "1.0"}
    (warning,) = host_conflicts.describe_newer_flower(app, "1.42.0")
    assert f"hanse app lock {app}" in warning


@pytest.mark.slow
def test_an_explicit_lock_brings_flower_for_as_long_as_the_app_requires_it(
    tmp_path, session, notes, index
) -> None:
    other_flowers.publish(index, name="flwr-nightly", version="1.99.0.dev1")
    app = write_app(tmp_path, "flwr-nightly[simulation]>=1.99.0.dev0")
    assert locking.write(session, app).versions == {"flwr-nightly": "1.99.0.dev1"}
    assert "has passed all checks" in notes.text
    assert not list(host_conflicts.describe_newer_flower(app, "1.42.0"))
    _, training = on_clusters.training(resources.training("a", "b"), bundle.pack(app), locking.check(app))
    assert training["spec"]["app"]["flower"] == "1.99.0.dev1"

    write_app(tmp_path, "flwr-nightly>=1.99.0.dev0", "curves")
    locking.ensure(session, app, IMAGES)
    assert set(locking.check(app).versions) == {"flwr-nightly", "curves"}

    write_app(tmp_path, "flwr>=1.20", "curves")
    with pytest.raises(Refused, match="lock has flwr-nightly"):
        locking.check(app)
    locking.ensure(session, app, IMAGES)
    assert locking.check(app).flower is None
    assert b"format = 1" in (app / locks.FILE).read_bytes()


@pytest.mark.slow
def test_a_flower_that_fails_an_essential_check_leaves_the_earlier_lock(tmp_path, session, index) -> None:
    other_flowers.publish(index, other_flowers.OWN_GENERATOR)
    app = write_app(tmp_path, "flwr>=1.99", "curves")
    locking.ensure(session, app, IMAGES)
    earlier = (app / locks.FILE).read_bytes()
    with pytest.raises(Refused, match=r"Flower 1\.99\.0.*noise hooks.*known to work is 1\.47"):
        locking.write(session, app)
    assert (app / locks.FILE).read_bytes() == earlier


@pytest.mark.slow
def test_the_advised_requirement_replaces_a_locked_flower_1_42(tmp_path, session, index) -> None:
    other_flowers.publish(index)
    app = write_app(tmp_path, "flwr>=1.99", "curves")
    locking.write(session, app)
    file = app / locks.FILE
    file.write_text(file.read_text().replace("1.99.0", "1.42.0"))
    write_app(tmp_path, "flwr>=1.42", "curves")
    locking.ensure(session, app, IMAGES)
    assert locking.check(app).flower.version == "1.42.0", "an upgrade of Hanse leaves the lock"

    write_app(tmp_path, "flwr>=1.46", "curves")
    assert locking.write(session, app).versions == {"curves": "1.0"}
