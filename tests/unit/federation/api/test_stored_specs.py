"""A stored spec is read whole, whichever release wrote it."""

import pytest

from federation.api import training

STORED = {"app": {"source": {"configMap": {"name": "hospitals"}}}, "dataset": "heart-disease"}
INVALID = {
    "an object in a map of scalars": (
        {**STORED["app"], "runConfig": {"epochs": 3, "layers": {"first": 8}}}, {}, ("app.runConfig.layers",),
    ),
    "a value that only a newer release allows": (
        STORED["app"], {"round": {"lateReplies": "Average", "deadlineSeconds": 60}}, ("round.lateReplies",),
    ),
    "two of them": (
        {**STORED["app"], "runConfig": {"epochs": 3, "layers": [8]}}, {"client": {"maximumRestarts": -1}},
        ("app.runConfig.layers", "client.maximumRestarts"),
    ),
}  # fmt: skip


@pytest.mark.parametrize(("app", "extra", "want"), INVALID.values(), ids=INVALID)
def test_an_invalid_value_counts_as_absent_and_is_named(
    app: dict, extra: dict, want: tuple[str, ...]
) -> None:
    """Everything beside it holds."""
    read, invalid = training.read_spec({**STORED, **extra, "app": app})

    assert invalid == want
    assert read.app.run_config == {key: 3 for key in app.get("runConfig", {}) if key == "epochs"}
    assert read.round.deadline_seconds == extra.get("round", {}).get("deadlineSeconds", 600)


def test_fields_of_a_newer_release_are_ignored() -> None:
    """Also deep inside."""
    newer = {**STORED, "round": {"addedLater": 3}, "tracking": {}}

    assert training.read_spec(newer) == (training.read_spec(STORED)[0], ())


def test_a_spec_without_what_is_required_is_refused() -> None:
    """No API server stores one."""
    with pytest.raises(ValueError, match="dataset"):
        training.read_spec({"app": STORED["app"]})


def test_an_invalid_value_is_left_out_without_being_read() -> None:
    deep: list[object] = []
    for _ in range(5000):
        deep = [deep]
    stored = {"dataset": "heart", "app": {"source": {"path": "app"}, "runConfig": {"a": deep, "b": 1}}}
    spec, invalid = training.read_spec(stored)
    assert (spec.app.run_config, invalid) == ({"b": 1}, ("app.runConfig.a",))
