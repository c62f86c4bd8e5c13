"""Tests that an aggregator that cannot open its journal ends with a status for this, and changes no
files.
"""

from __future__ import annotations

import errno
import sqlite3
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from coordinator.aggregator import app, config, final_report, hosts
from coordinator.aggregator.journal import database, lock, schema
from federation.runtime import pod_states
from tests.fakes import exchange, system_calls

SPEC = {"app": {"source": {"path": "app"}}, "dataset": "heart"}


def aggregator(place: Path, **fields: Any) -> app.Aggregator:
    return app.Aggregator(
        config.AggregatorConfig(
            namespace="cardiology",
            name="hospitals",
            uid="u1",
            spec=SPEC,
            hub_address="127.0.0.1:1",
            hub_server_name="coordinator.hanse.local",
            credential_directory=place / "credentials",
            trust_domain="hanse.local",
            work_directory=place / "work",
            journal_directory=place / "journal",
            model_store=(place / "models").as_uri(),
            termination_log=place / "termination-log",
            **fields,
        ),
        hosts.Host(),
    )


def test_bytes_are_counted_on_from_those_of_earlier_ones(tmp_path: Path) -> None:
    """Totals and each cluster's; what it moves itself is added."""
    moves = aggregator(tmp_path, transferred={"zurich": (10, 20)})._progress
    moves.count_bytes("zurich", received=5)
    moves.count_bytes("geneva", sent=1)
    report = moves.report()
    assert (report.bytes_sent, report.bytes_received) == (11, 25)
    traffic = {
        name: (cluster.bytes_sent, cluster.bytes_received) for name, cluster in report.clusters.items()
    }
    assert traffic == {
        "zurich": (10, 25), "geneva": (1, 0),
    }  # fmt: skip


def later_version(journal: Path, patch: pytest.MonkeyPatch) -> None:
    with sqlite3.connect(journal / schema.INDEX) as connection:
        connection.execute("update facts set value = '99' where name = 'format'")
    connection.close()


def fails(number: int) -> Callable[[Path, pytest.MonkeyPatch], None]:
    """The volume does not give the journal, with this error."""

    def arrange(journal: Path, patch: pytest.MonkeyPatch) -> None:
        system_calls.fail(patch, "open", number, lambda path, *_: path == journal / lock.LOCK)

    return arrange


def sqlite_fails(journal: Path, patch: pytest.MonkeyPatch) -> None:
    def connect(*args: object, **kwargs: object) -> sqlite3.Connection:
        raise sqlite3.OperationalError("disk I/O error")

    patch.setattr(sqlite3, "connect", connect)


def damaged(journal: Path, patch: pytest.MonkeyPatch) -> None:
    (journal / schema.INDEX).write_text("no database" * 100)


CASES: dict[str, tuple[Callable[[Path, pytest.MonkeyPatch], None], str]] = {
    "damaged": (damaged, "not a database"),
    "of a later version": (later_version, "format is 99"),
    "a stale handle": (fails(errno.ESTALE), "Stale file handle"),
    "an error of the disk": (fails(errno.EIO), "Input/output error"),
    "an error that SQLite met": (sqlite_fails, "disk I/O error"),
}


@pytest.mark.parametrize("case", CASES)
def test_a_journal_that_is_not_given_now_is_waited_for(
    case: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """That is no death; what it said of it outlives its pod, and the journal stays as it is."""
    arrange, want = CASES[case]
    monkeypatch.setenv("FLWR_HOME", str(tmp_path))  # the aggregator sets it, and this restores it
    facts = {"training": "cardiology/hospitals", "uid": "u1", "app": ""}
    database.Journal(tmp_path / "journal", facts).close()
    arrange(tmp_path / "journal", monkeypatch)
    before = (tmp_path / "journal" / schema.INDEX).read_bytes()
    with exchange.server_process():
        exit_code = aggregator(tmp_path).run()
    assert exit_code == (final_report.DAMAGED if case == "damaged" else final_report.UNREADABLE)
    assert (tmp_path / "journal" / schema.INDEX).read_bytes() == before
    reason, message = pod_states.parse_termination_message((tmp_path / "termination-log").read_text())
    assert (reason, want in message) == (final_report.NOT_NOW, True)
