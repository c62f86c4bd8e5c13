"""Deadlines on slow lines, and the measurement of a line. The deadline is 100 s."""

from __future__ import annotations

import dataclasses

import pytest

from coordinator.aggregator.exchange import bandwidth
from coordinator.aggregator.exchange import server as exchange_server
from coordinator.aggregator.rounds import events, instructions
from federation.api import training
from federation.wire import hanse_pb2 as pb
from federation.wire.bandwidth import rates
from federation.wire.encoding import frames
from tests.fakes.round_machines import RULES, machine_of, only, push, reply

DOWN, UP = training.Direction.DOWNLOAD, training.Direction.UPLOAD
MB = 1_000_000
AFTER_DOWNLOAD = dataclasses.replace(RULES, quorum=1, deadline_from=training.DeadlineFrom.DOWNLOAD_END)


def moved(direction, megabytes, at, message_id="b"):
    return events.TransferAdvanced(
        message_id, 2, events.Transfer(direction, megabytes * MB, 200 * MB, 2 * MB), at
    )


@pytest.mark.parametrize(
    ("progress", "clause"),
    [
        (
            moved(UP, 150, 99),
            "it had uploaded 150.0 MB of 200.0 MB; deadlineSeconds of 137 would have sufficed",
        ),
        (moved(DOWN, 190, 99), "downloaded 190.0 MB of 200.0 MB; deadlineSeconds of 225 plus the app's time"),
        (moved(DOWN, 200, 80), "no reply within 100 s, of which its download took 80 s"),
        (moved(UP, 150, 30), "150.0 MB of 200.0 MB, and nothing in the last 70 s"),
    ],
)
@pytest.mark.parametrize(
    ("quorum", "report"), [(1, instructions.ReportCluster), (2, instructions.FailTraining)]
)
def test_a_missed_deadline_says_what_had_arrived(progress, clause, quorum, report):
    machine = machine_of(2, dataclasses.replace(RULES, quorum=quorum))
    machine.handle(push("r", ("a", 1), ("b", 2), now=0), reply("a", 1))
    assert clause in only(machine.handle(progress, events.TimePassed(100)), report)[0].message


@pytest.mark.parametrize(
    ("facts", "timeout", "end"),
    [
        ([], None, 100),
        ([moved(DOWN, 90, 90), moved(DOWN, 200, 180), moved(UP, 10, 270)], None, 280),
        ([moved(DOWN, 90, 90), moved(DOWN, 200, 180)], 200, 200),
        ([moved(DOWN, 90, 40), moved(DOWN, 80, 130)], None, 140),
        ([moved(DOWN, 200, 60, "earlier")], None, 160),
    ],
    ids=["no download", "complete", "timeout of the app", "begun again", "behind another"],
)
def test_a_deadline_begins_when_the_download_ends_or_stands_still(facts, timeout, end):
    machine = machine_of(2, AFTER_DOWNLOAD)
    output = machine.handle(push("r", ("a", 1), ("b", 2), now=0, timeout=timeout), reply("a", 1))
    for fact in facts:
        output += machine.handle(events.TimePassed(fact.at), fact)
    output += machine.handle(events.TimePassed(end - 1))
    assert not only(output, instructions.CloseBatch)
    assert only(output, instructions.WakeAt)[-1].time == end
    assert only(machine.handle(events.TimePassed(end)), instructions.CloseBatch)[0].missing == ("b",)


def test_a_silent_cluster_is_not_awaited_after_the_slow_one_has_replied():
    machine = machine_of(2, AFTER_DOWNLOAD)
    machine.handle(push("r", ("a", 1), ("b", 2), now=0), moved(DOWN, 200, 90), events.TimePassed(100))
    assert only(machine.handle(reply("b", 2, now=120)), instructions.CloseBatch)[0].missing == ("a",)


def test_each_direction_of_a_line_follows_its_latest_transfers():
    link = bandwidth.LinkMeter()

    def measure(meter, megabits):
        meter.begin(pb.TransferBegin(transfer_id="m", total_bytes=50 * MB), 0)
        for number in range(50):
            chunk, now = frames.Chunk(number * MB, bytes(MB)), (number + 1) * 8 / megabits
            meter.count(chunk, now)
            meter.advance("m", chunk.end, now)
        return link.is_slow(DOWN), link.is_slow(UP)

    assert measure(link.down, 400) == (True, True)
    assert measure(link.down, 900) == (False, False)
    assert measure(link.up, 50) == (False, True)
    assert [measure(link.down, 20)[0] for _ in range(4)] == [False, False, False, True]


@pytest.mark.parametrize(
    ("encoding", "address", "advertised", "used"),
    [
        (None, "127.0.0.1:0", "", "Plain"),
        (None, "127.0.0.1:0", "hub.example", "Auto"),
        (None, "[::]:8443", "", "Auto"),
        (training.Encoding.DIFFERENCES, "127.0.0.1:0", "", "Differences"),
    ],
)
def test_auto_is_off_on_loopback(encoding, address, advertised, used):
    assert (
        exchange_server.traffic_settings(
            training.Communication(encoding=encoding), address, advertised
        ).encoding
        == used
    )


SENT = dataclasses.replace(RULES, quorum=1)
UNMEASURED = events.TransferAdvanced("b", 2, events.Transfer(UP, MB, 2 * MB, 0), 1050)


@pytest.mark.parametrize(
    ("rules", "options", "facts", "end", "why"),
    [
        (SENT, {"timeout": 500}, [], 1100, "100 s"),
        (SENT, {}, [moved(DOWN, 200, 1010)], 1100, "100 s, of which its download took 10 s"),
        (SENT, {}, [moved(DOWN, 200, 1009.5)], 1100, "100 s"),
        (SENT, {"timeout": 5}, [moved(DOWN, 200, 1002)], 1005, "5 s, of which its download took 2 s"),
        (SENT, {}, [moved(UP, 200, 1080)], 1100, "100 s"),
        (SENT, {}, [UNMEASURED], 1100, "100 s, it had uploaded 1.0 MB of 2.0 MB"),
        (SENT, {}, [moved(UP, 180, 1090)], 1100, "deadlineSeconds of 111 would have sufficed"),
        (
            SENT,
            {"kind": events.Kind.EVALUATE},
            [moved(DOWN, 190, 1099)],
            1100,
            "deadlineSeconds of 115 plus the app's time would have sufficed",
        ),
        (
            AFTER_DOWNLOAD,
            {},
            [moved(DOWN, 200, 1040), moved(UP, 150, 1139)],
            1140,
            "of 137 would have sufficed",
        ),
        (
            SENT,
            {},
            [events.TransferAdvanced("b", 2, events.Transfer(DOWN, 190 * MB, 200 * MB, 2 * MB), 1099, 805.0)],
            1100,
            "deadlineSeconds of 1000 plus the app's time would have sufficed",  # the upload has a lower limit
        ),
        (AFTER_DOWNLOAD, {}, [moved(DOWN, 0, 1040)], 1100, "and nothing in the last 60 s"),
        (
            AFTER_DOWNLOAD,
            {"timeout": 120},
            [moved(DOWN, 200, 1040), moved(UP, 150, 1119)],
            1120,
            "120 s, it had uploaded 150.0 MB of 200.0 MB; a timeout in the app of 159 would have sufficed",
        ),
        (AFTER_DOWNLOAD, {}, [moved(DOWN, 90, 1040), moved(DOWN, 200, 1060, "later")], 1140, "last 100 s"),
        (AFTER_DOWNLOAD, {}, [moved(DOWN, 0, 1060, "earlier")], 1160, "100 s"),
    ],
)
def test_the_message_names_the_limit_that_was_missed(rules, options, facts, end, why):
    machine = machine_of(2, rules)
    machine.handle(push("r", ("a", 1), ("b", 2), now=1000, **options), reply("a", 1))
    for fact in facts:
        machine.handle(events.TimePassed(fact.at), fact)
    (report,) = only(machine.handle(events.TimePassed(end)), instructions.ReportCluster)
    assert report.message.endswith(f"{why}; it is not waited for")


@pytest.mark.parametrize(
    ("upload_limit", "reached_share", "advice"),
    [
        # The download takes 174.4 s at its limit, and 249.1 s at 70 % of it. The reserve is a tenth.
        (0, 1.0, "275 plus the time for the app and the upload"),
        (0, 0.72, "275 plus the time for the app and the upload"),
        (4 * MB, 1.0, "322 plus the app's time"),
        (0, 0.5, "768 plus the app's time"),  # the link is slow, probably in both directions
    ],
)
def test_a_download_limit_is_not_assumed_for_the_upload(upload_limit, reached_share, advice):
    model_bytes = 20 * MB
    download_seconds, upload_seconds = (rates.wire_seconds(model_bytes, rate) for rate in (MB, upload_limit))
    speed = round(reached_share * model_bytes / download_seconds)
    transfer = events.Transfer(DOWN, 99 * speed, model_bytes, speed)
    machine = machine_of(2, SENT)
    machine.handle(push("r", ("a", 1), ("b", 2), now=0), reply("a", 1))
    machine.handle(events.TransferAdvanced("b", 2, transfer, 99, upload_seconds, download_seconds))
    (report,) = only(machine.handle(events.TimePassed(100)), instructions.ReportCluster)
    assert f"deadlineSeconds of {advice} would have sufficed" in report.message
