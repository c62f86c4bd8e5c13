"""An edge removes lines of its audit log only after an intact archive has them."""

from __future__ import annotations

import json
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from edge_agent.agent.gate_control import gate_process
from edge_agent.agent.machine import agent_status
from edge_agent.audit import writer
from edge_agent.gate import config as gate_config
from federation.audit import events, files
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.edge import machines
from hanse.edge.audit import archives
from tests.fakes import terminal


class Edge:
    """The files of a standalone edge. Each line of its log has its own file."""

    def __init__(self, directory: Path) -> None:
        settings = {"cluster": "zurich", "enrollment_address": "hub:443", "ca_pin": f"sha256:{'5c' * 32}"}
        settings |= {name: str(directory / name) for name in ("token_file", "resource_directory")}
        settings |= {
            "state_directory": str(directory / "state"),
            "machine": {"owner_directory": str(directory)},
        }
        (directory / "config.json").write_text(json.dumps(settings))
        self.at = machines.in_directory(directory).at
        self.at.agent.routes.mkdir(parents=True)
        gate = gate_config.GateConfig(
            cluster="zurich", routes_directory=self.at.agent.routes, state_directory=self.at.agent.gate_state
        )
        (self.at.agent.routes / gate_process.CONFIG_NAME).write_text(gate.model_dump_json())
        self.publish_head()

    def write(self, count: int) -> None:
        log = writer.AuditLog(self.at.agent.gate_state, "zurich", segment_bytes=1)
        for _ in range(count):
            log.append(events.Event(events.Kind.SENT, "lab/study"))

    def publish_head(self) -> None:
        status = agent_status.AgentStatus(python=sys.executable, audit_head=files.head_in(self.at.audit))
        self.at.agent_status.write_text(status.model_dump_json())


@pytest.fixture
def edge(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Edge]:
    monkeypatch.setenv(machines.VARIABLE, str(tmp_path))
    standalone = Edge(tmp_path)
    with agent_status.as_only_agent(standalone.at):
        yield standalone


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    return tmp_path / "disk" / "archive"


def read_lines(directory: Path) -> list[bytes]:
    return b"".join(path.read_bytes() for path in files.segments(directory)).splitlines(keepends=True)


def archive(directory: Path) -> archives.Archived:
    return archives.archive(Session(), "hanse", directory)


def expect_no_removal(edge: Edge, directory: Path, error: type[Exception], words: str) -> None:
    before = read_lines(edge.at.audit)
    with pytest.raises(error, match=words):
        archive(directory)
    assert read_lines(edge.at.audit) == before


def test_each_run_adds_the_new_lines_and_removes_all_but_the_newest_file(edge: Edge, directory: Path) -> None:
    edge.write(3)
    first_lines = read_lines(edge.at.audit)
    archived = archive(directory)
    assert (archived.head.sequence, archived.removed_bytes) == (3, len(b"".join(first_lines[:2])))
    assert read_lines(directory) == first_lines
    assert read_lines(edge.at.audit)[0] == first_lines[2]

    edge.write(2)
    all_lines = first_lines[:2] + read_lines(edge.at.audit)
    assert archive(directory).head.sequence == 6  # one line records the first removal
    assert read_lines(directory) == all_lines
    assert [path.name for path in files.segments(directory)] == ["000000000001.jsonl", "000000000004.jsonl"]
    assert "lines 1 to 6 are intact" in terminal.hanse("audit", "verify", str(directory)).stdout


def test_a_line_that_the_gate_is_writing_is_not_archived(edge: Edge, directory: Path) -> None:
    edge.write(1)
    (line,) = read_lines(edge.at.audit)
    files.segments(edge.at.audit)[0].write_bytes(line + line[:100])
    for _ in range(2):  # the second run has nothing to add
        assert archive(directory).head.sequence == 1
        assert [path.read_bytes() for path in files.segments(directory)] == [line]


@pytest.mark.parametrize(
    ("lost", "error", "words"),
    [
        ("000000000002.jsonl", Failed, "is damaged"),
        ("000000000003.jsonl", Failed, "is damaged"),
        ("head.json", Refused, "has lines but no head or key"),
    ],
)
def test_nothing_is_removed_for_a_damaged_archive(edge: Edge, directory: Path, lost, error, words) -> None:
    edge.write(3)
    shutil.copytree(edge.at.audit, directory)
    edge.write(1)
    (directory / lost).unlink()
    expect_no_removal(edge, directory, error, words)


def test_nothing_is_removed_from_a_damaged_log(edge: Edge, directory: Path) -> None:
    edge.write(3)
    files.segments(edge.at.audit)[1].unlink()
    expect_no_removal(edge, directory, Failed, "the log is damaged")
    assert read_lines(directory) == []


@pytest.mark.parametrize("number", [0, 1])
def test_a_foreign_line_is_not_dropped_on_the_way(edge: Edge, directory: Path, number: int) -> None:
    edge.write(3)
    segment = files.segments(edge.at.audit)[number]
    segment.write_bytes(b"foreign\n" + segment.read_bytes())
    expect_no_removal(edge, directory, Failed, "the log is damaged")


def test_a_log_whose_only_file_is_empty_is_damaged(edge: Edge, directory: Path) -> None:
    edge.write(1)
    files.segments(edge.at.audit)[0].write_bytes(b"")
    expect_no_removal(edge, directory, Failed, "the log is damaged")


def test_nothing_is_removed_from_a_log_that_ends_before_its_published_head(
    edge: Edge, directory: Path
) -> None:
    edge.write(2)
    earlier_head = (edge.at.audit / files.HEAD).read_bytes()
    edge.write(1)
    edge.publish_head()
    files.segments(edge.at.audit)[-1].unlink()
    (edge.at.audit / files.HEAD).write_bytes(earlier_head)
    expect_no_removal(edge, directory, Failed, "the log is damaged")


@pytest.mark.parametrize(
    ("count", "error", "words"),
    [(2, Refused, "does not contain"), (3, Failed, "the edge's log does not continue")],
)
def test_nothing_is_removed_for_the_archive_of_another_log(edge: Edge, directory: Path, count, error, words):
    edge.write(2)
    directory.parent.mkdir()
    edge.at.audit.rename(directory)
    log = writer.AuditLog(edge.at.agent.gate_state, "zurich", segment_bytes=1)
    for _ in range(count):
        log.append(events.Event(events.Kind.REFUSED))
    expect_no_removal(edge, directory, error, words)


def test_the_log_cannot_be_its_own_archive(edge: Edge) -> None:
    edge.write(3)
    expect_no_removal(edge, edge.at.audit, Refused, "among the gate's own files")


@pytest.mark.parametrize("lost", ["head.json", "000000000001.jsonl"])
def test_an_edge_without_a_head_or_lines_is_refused(edge: Edge, directory: Path, lost: str) -> None:
    edge.write(1)
    (edge.at.audit / lost).unlink()
    expect_no_removal(edge, directory, Refused, "has no audit lines")
