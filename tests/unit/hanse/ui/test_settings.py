"""What distinguishes the settings of trainings."""

from __future__ import annotations

from hanse.ui import settings


def test_only_differences_are_shown() -> None:
    """A default of the app that one training overrides is a difference; where the app came from is none."""
    spec = {"dataset": "heart", "app": {"source": {"path": "/a"}, "runConfig": {"rate": 0.1}}}
    first = settings.flatten(spec, {"runConfig": {"rate": 0.1, "steps": 2}, "appDigest": "sha256:1"})
    second = settings.flatten(
        spec | {"app": {"source": {"configMap": {"name": "b"}}}},
        {"runConfig": {"rate": 0.3, "steps": 2}, "appDigest": "sha256:1"},
    )
    assert settings.differing([first, second], [False, False]) == [
        {"name": "app.runConfig.rate", "values": ["0.1", "0.3"]}
    ]


def test_what_an_old_report_lacks_is_no_difference() -> None:
    complete, partly = {"dataset": "heart", "rounds": "3"}, {"rounds": "4"}
    rows = settings.differing([complete, partly], [False, True])
    assert [row["name"] for row in rows] == ["rounds"]
    assert len(settings.differing([complete, partly], [False, False])) == 2
