"""What an owner can show from the audit log after a private training. Epsilons are from dp-accounting."""

import pathlib

import pytest

from edge_agent.audit import privacy_records, writer
from federation.audit import events
from tests.fakes import audit_pages, masked_edges, owned_edge
from tests.fakes.filtered_edge import message, records
from tests.fakes.masked_edges import MaskedEdges
from tests.fakes.owned_edge import OwnedEdge, exchange

masked, owned, sets = masked_edges.masked, owned_edge.owned, pytest.mark.sets

MODEL = {"weights": [0.0]}


def train_and_report(
    masked: MaskedEdges, tmp_path: pathlib.Path
) -> tuple[list[events.Event], dict[str, str]]:
    """Return north's lines of private replies, and its report."""
    masked.start()
    masked.train(values=3)
    masked.ask("evaluate", values=3)
    state = masked.edges["north"].paths.gate_state
    lines = [line for line in audit_pages.read_events(state) if "privacy" in line.filters]
    return lines, dict(audit_pages.write_report(state, tmp_path / "report.html"))


@pytest.mark.promise(
    "The audit log records the cost, the share of noise and the members of each private reply"
)
@sets(dataset={"privacy": {"noise": "Shared", "epsilon": "3"}})
def test_the_report_states_the_epsilon_against_colluding_members(
    masked: MaskedEdges, tmp_path: pathlib.Path
) -> None:
    lines, report = train_and_report(masked, tmp_path)

    peers = sorted(masked.edges[name].key.removeprefix("sha256:")[:8] for name in ("south", "west"))
    for line, part in zip(lines, (0.9, 0.1), strict=True):
        assert float(line.details["privacy_cost"]) == pytest.approx(part / 1.3906**2, rel=1e-4)
        assert float(line.details["noise_share"]) == pytest.approx(1 / 3)
        assert (line.details["members"].split(), line.details["known_members"]) == (peers, "3")
    assert report["Epsilon"].startswith("3 per row at delta 1e-05, against the hub")
    assert "assumes that the app clips" in report["Epsilon"]
    assert report["Epsilon against members"].startswith("3.79 against one other member, and 5.66 if all")
    assert "Shared in 2 replies" in report["Noise"] and "33%" in report["Noise"]
    assert ", ".join(peers) in report["Other members"]
    readable = report["What the hub could read"]
    assert "The metrics left masked in 1 message" in readable and "Metrics and" not in readable


@sets(dataset={"privacy": {"noise": "Shared", "epsilon": "3"}})
def test_the_report_shows_full_noise_if_another_owner_has_not_agreed(
    masked: MaskedEdges, tmp_path: pathlib.Path
) -> None:
    masked.edges["west"].set(dataset={"privacy": {"noise": None}})
    lines, report = train_and_report(masked, tmp_path)

    assert [line.details["noise_share"] for line in lines] == ["1.0", "1.0"]
    assert "added all of the noise itself" in report["Noise"] and "Epsilon against members" not in report
    assert "Metrics and the declared number of examples were not masked" in report["What the hub could read"]


@sets(dataset={"privacy": {"noise": "Shared", "epsilon": "3"}})
def test_a_lax_member_records_the_larger_share_that_it_adds_for_strict_ones(
    masked: MaskedEdges, tmp_path: pathlib.Path
) -> None:
    for name in ("south", "west"):
        masked.edges[name].set(dataset={"privacy": {"epsilon": "1"}})
    lines, report = train_and_report(masked, tmp_path)

    assert float(lines[0].details["noise_share"]) == pytest.approx((3.7306 / 1.3906) ** 2 / 3, rel=1e-3)
    assert "added all of the noise itself" in report["Noise"]


def test_the_report_composes_the_trainings_of_a_dataset(owned: OwnedEdge, tmp_path: pathlib.Path) -> None:
    owned.set(
        rule={"release": {"arrays": ["*"], "metrics": "Never", "epsilon": "3"}},
        dataset={"privacy": {"recordKey": "id", "epsilon": "9", "turnSeconds": 1}},
    )
    for name in ("first", "second"):
        owned.set(assignment={"uid": name, "name": name})
        exchange(owned, [message("a", MODEL), message("b", MODEL, "evaluate")], records(MODEL))

    rows = audit_pages.write_report(owned.paths.gate_state, tmp_path / "report.html")

    epsilons = [text.partition(" at ")[0] for label, text in rows if label == "Epsilon"]
    assert epsilons == ["3 per person", "3 per person", "4.47 per person"]
    assert "Not in the log" not in dict(rows)


def report_on(tmp_path: pathlib.Path, *all_details: dict[str, str]) -> dict[str, str]:
    log = writer.AuditLog(tmp_path / "gate", "north")
    for details in all_details:
        log.append(events.Event(events.Kind.SENT, "lab/a", "heart", filters=("privacy",), details=details))
    return dict(audit_pages.write_report(tmp_path / "gate", tmp_path / "report.html"))


RECORD = privacy_records.PrivacyRecord(cost=1.0, delta=1e-5, unit="person").to_details()


def test_a_reply_that_was_recorded_twice_counts_once(tmp_path: pathlib.Path) -> None:
    assert report_on(tmp_path, RECORD, RECORD)["Epsilon"].startswith("4.38 per person")


@pytest.mark.parametrize("name", ["privacy_cost", "privacy_delta", "noise_share", "noise_share_against_one"])
@pytest.mark.parametrize("value", ["", "nan", "inf", "-1"])
def test_an_impossible_number_is_not_turned_into_an_epsilon(
    tmp_path: pathlib.Path, name: str, value: str
) -> None:
    report = report_on(tmp_path, RECORD | {name: value})
    assert "Epsilon" not in report and "of 1 private reply" in report["Not in the log"]


def test_an_epsilon_beyond_the_accountants_range_is_not_given_as_a_number(tmp_path: pathlib.Path) -> None:
    report = report_on(tmp_path, RECORD | {"noise_share": "1e-4"})
    assert "more than 100 if all" in report["Epsilon against members"]


def test_the_record_of_a_hundred_members_fits_into_a_line() -> None:
    members = privacy_records.name_members([f"sha256:{number:02}" + "f" * 62 for number in range(99)])
    assert members.startswith("00ffffff 01ffffff") and members.endswith("33ffffff and 65 more")
    assert len(members) <= events.NAME_CHARACTERS
