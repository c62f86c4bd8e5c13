"""Tests which provider creates a lab, and the message if none can."""

from __future__ import annotations

from pathlib import Path

import pytest

from hanse.simulation.lab import choose, interface, releases, state

BARE, KIND = interface.Provider.BARE, interface.Provider.KIND


@pytest.mark.parametrize(
    ("missing", "requested", "want"),
    [
        ({KIND: "", BARE: ""}, None, KIND),
        ({KIND: "no Docker", BARE: ""}, None, BARE),
        ({KIND: "", BARE: ""}, BARE, BARE),
    ],
)
def test_kind_where_docker_works_else_bare(
    missing: dict[interface.Provider, str], requested: interface.Provider | None, want: interface.Provider
) -> None:
    assert choose.provider(missing, requested) is want


def test_what_is_missing_is_said_for_each_provider() -> None:
    """The message is one sentence with both reasons, or with that of the requested provider."""
    machine = {KIND: "Docker does not answer", BARE: "a bare lab needs root"}
    with pytest.raises(interface.LabError, match="Docker does not answer; a bare lab needs root"):
        choose.provider(machine, None)
    with pytest.raises(interface.LabError, match=r"^a bare lab needs root$"):
        choose.provider(machine, BARE)


def test_a_lab_stays_with_the_provider_that_made_it(tmp_path: Path) -> None:
    """If the user requests the other provider, the message says to delete the lab first."""
    state.State("demo", tmp_path).write(interface.LabSpec("demo", (), "1.36"), BARE, interface.Phase.UP)
    assert choose.lab("demo", tmp_path).provider is BARE
    with pytest.raises(interface.LabError, match="of the provider bare"):
        choose.lab("demo", tmp_path, KIND)


def test_the_record_is_read_as_it_was_written(tmp_path: Path) -> None:
    """And a record that cannot be read is none: `down` does not need it."""
    saved = state.State("demo", tmp_path)
    assert saved.read() is None
    plan = interface.LabSpec("demo", ("zurich",), "1.36")
    saved.write(plan, BARE, interface.Phase.STARTING)
    assert saved.read() == (plan, BARE, interface.Phase.STARTING)
    (tmp_path / "demo" / "lab.json").write_text("{")
    assert saved.read() is None
    assert (saved.remove(), saved.remove()) == (True, False)


def test_two_programs_do_not_work_on_one_lab(tmp_path: Path) -> None:
    """The second program gets an error at once. The lock file is deleted afterwards."""
    with state.State("demo", tmp_path).locked():
        with (
            pytest.raises(interface.LabError, match="another `hanse lab` works on lab demo"),
            state.State("demo", tmp_path).locked(),
        ):
            pass
        with state.State("other", tmp_path).locked():
            pass
    assert list(tmp_path.iterdir()) == []


@pytest.mark.linux
def test_a_new_lab_has_a_version_that_needs_no_build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """kind has images of the newest one. A bare lab takes the newest only from the cache."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.delenv("KUBEBUILDER_ASSETS", raising=False)
    assert choose.kubernetes(interface.Provider.KIND) == releases.NEWEST
    assert choose.kubernetes(BARE) == releases.READY_MADE
    cached = tmp_path / "hanse" / "lab" / f"v{releases.kubernetes(releases.NEWEST)}"
    cached.mkdir(parents=True)
    for name in releases.KUBERNETES_PROGRAMS:
        (cached / name).touch(0o755)
    assert choose.kubernetes(BARE) == releases.NEWEST
