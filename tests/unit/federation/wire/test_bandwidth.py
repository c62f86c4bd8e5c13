"""Rates as owners write them, and the turns that keep an edge within them."""

from __future__ import annotations

import contextlib
import heapq
import re
import socket
import string
import tempfile
from pathlib import Path

import hypothesis
import pytest
from hypothesis import strategies

from federation.wire import hanse_pb2 as pb
from federation.wire.bandwidth import announcement, rates, relay, schedule, throttling
from tests.fakes import throttles

TWO_MBIT = rates.Limit(2_000_000, 2_000_000)


@pytest.mark.parametrize(
    ("text", "bits_per_second"),
    [
        ("2Mbit", 2_000_000),
        ("2M", 2_000_000),
        ("2mbit", 2_000_000),
        ("2 MBit/s", 2_000_000),
        ("2Mb/s", 2_000_000),
        ("1.5 Mbit/s", 1_500_000),
        ("100kbps", 100_000),
        ("10Gbit", 10**10),
        ("none", 0),
    ],
)
def test_parse_reads_bits_per_second(text: str, bits_per_second: int) -> None:
    assert rates.parse(text) == bits_per_second


@pytest.mark.parametrize(
    "text", ["2", "2MB", "2MB/s", "2Mi", "2m", "2mbps", "0M", "99k", "11G", "-2M", "2M\n", ""]
)
def test_parse_refuses_other_units_and_rates_out_of_range(text: str) -> None:
    with pytest.raises(rates.InvalidRate):
        rates.parse(text)


@hypothesis.given(strategies.text(string.digits + ".kKMGbit/ps e²", max_size=12))
def test_parse_gives_a_usable_rate_or_refuses(text: str) -> None:
    with contextlib.suppress(rates.InvalidRate):
        assert 100_000 <= rates.parse(text) <= 10**10


def test_read_takes_each_direction_from_its_file_and_fails_closed(tmp_path: Path) -> None:
    assert not rates.read(tmp_path / "absent")
    (tmp_path / "download").write_text("2Mbit\n")
    assert rates.read(tmp_path) == rates.Limit(upload=0, download=2_000_000)
    (tmp_path / "upload").write_text("\n")
    assert rates.read(tmp_path).upload == 0
    for content in (b"2 MB", b"\xff2M"):
        (tmp_path / "upload").write_bytes(content)
        with pytest.raises(rates.InvalidRate, match="upload"):
            rates.read(tmp_path)


@pytest.mark.parametrize("name", ["upload-limit", "Download"])
def test_read_refuses_a_misspelled_key_but_no_backup(tmp_path: Path, name: str) -> None:
    for accepted in ("download", "download~", "..data"):
        (tmp_path / accepted).write_text("2Mbit")
    assert rates.read(tmp_path).download == 2_000_000
    (tmp_path / "download").unlink()
    (tmp_path / "download~").rename(tmp_path / name)
    with pytest.raises(rates.InvalidRate, match=name):
        rates.read(tmp_path)


@hypothesis.given(strategies.from_regex(rates.SCHEMA_PATTERN, fullmatch=True))
def test_an_agent_starts_with_each_rate_that_helm_accepts(text: str) -> None:
    assert bool(rates.parse(text)) == (text != "none")


def test_helm_accepts_the_usual_rates() -> None:
    usual = ("100kbit", "0.5Mbit", "2Mbit", "1.5 Mbit/s", "10Gbit", "none")
    assert all(re.search(rates.SCHEMA_PATTERN, text) for text in usual)


def test_no_limit_changes_no_option_and_no_chunk() -> None:
    options = (("grpc.keepalive_timeout_ms", 10_000), ("grpc.http2.lookahead_bytes", 8 * 2**20))
    assert rates.adapt_options(options, rates.Limit()) == options
    assert rates.chunk_bytes(rates.Limit()) == 0
    assert rates.longest_wait_seconds(2**20, 0) == 0
    assert announcement.add_to(pb.ClientHello(warm=True, upload_limit=5), rates.Limit()) == pb.ClientHello(
        warm=True
    )


@pytest.mark.parametrize("rate", [500_000, 2_000_000, 50_000_000])
def test_a_ping_of_the_hub_passes_the_data_of_ten_trainings_within_its_ten_seconds(rate: int) -> None:
    limit = rates.Limit(download=rate)
    options = dict(rates.adapt_options((("grpc.http2.lookahead_bytes", 8 * 2**20),), limit))
    ahead_bytes = options["grpc.http2.lookahead_bytes"] + rates.chunk_bytes(limit)
    assert 10 * 8 * ahead_bytes / rate < 10
    assert options["grpc.http2.ping_timeout_ms"] / 1000 > 10 * 8 * 2**20 / rate  # behind an older hub's chunk


@pytest.mark.parametrize("rate", [100_000, 2_000_000, 10**9])
@pytest.mark.parametrize("transfers", [1, 5])
def test_transfers_share_the_limit_equally(rate: int, transfers: int) -> None:
    timetable, size = schedule.Timetable(rates.Limit(upload=rate)), schedule.turn_bytes(rate)
    asking, sent = [(0.0, number) for number in range(transfers)], [0] * transfers
    while asking[0][0] < 60:
        now, number = heapq.heappop(asking)
        sent[number] += size
        heapq.heappush(asking, (max(now, timetable.book(rates.UPLOAD, size, now)) + 1e-4, number))
    wire_bits = 8 * sum(sent) * 1514 / 1448  # full Ethernet frames with TCP timestamps
    assert 0.9 < wire_bits / 60 / rate < 1
    assert max(sent) - min(sent) <= 2 * size


def test_an_idle_link_saves_up_no_burst_and_directions_are_apart() -> None:
    timetable = schedule.Timetable(TWO_MBIT)
    timetable.book(rates.UPLOAD, 1400, 0.0)
    immediate = [timetable.book(rates.UPLOAD, 1400, 3600.0) <= 3600.0 for _ in range(1000)]
    assert 8 * 1500 * sum(immediate) / 8e6 < 0.015  # seconds on a link of 8 Mbit/s
    assert timetable.book(rates.DOWNLOAD, 1400, 3600.0) <= 3600.0


def test_one_request_books_at_most_one_turn() -> None:
    timetable = schedule.Timetable(TWO_MBIT)
    timetable.book(rates.UPLOAD, 2**32 - 1, 0.0)
    assert timetable.book(rates.UPLOAD, 1400, 0.0) < 0.02


def test_the_receive_buffer_holds_a_round_trip_and_never_caps_a_high_limit() -> None:
    assert relay.size_buffer(2_000_000, 0.0) < 10_000
    assert 25_000 < relay.size_buffer(2_000_000, 0.1) < 50_000
    assert relay.size_buffer(100_000_000, 0.1) == relay.size_buffer(0, 0.1) == 0


@pytest.mark.parametrize("limit", [rates.Limit(upload=10**9), rates.Limit(download=10**9)], ids=str)
def test_nothing_passes_a_relay_in_a_limited_direction_without_its_schedule(limit: rates.Limit) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener, contextlib.ExitStack() as agent:
        throttle = agent.enter_context(throttles.running(limit))
        pacing = relay.Relay(throttle, lambda _: socket.create_connection(listener.getsockname()))
        with schedule.connect_to_path(pacing.path) as local:
            local.sendall(b"u")
            hub, _ = listener.accept()
            with hub:
                assert hub.recv(1) == b"u"
                hub.sendall(b"d")
                assert local.recv(1) == b"d"
                agent.close()
                sender, receiver = (local, hub) if limit.upload else (hub, local)
                sender.sendall(b"x")
                assert receiver.recv(1) == b""
        with schedule.connect_to_path(pacing.path) as local:
            assert local.recv(1) == b""
        assert isinstance(pacing.failure, relay.ScheduleUnreachable)


@pytest.mark.parametrize(
    ("direction", "limit"),
    [(rates.UPLOAD, rates.Limit(10**10, 1)), (rates.DOWNLOAD, rates.Limit(1, 10**10))],
)
def test_a_direction_is_not_paced_by_the_limit_of_the_other(direction: str, limit: rates.Limit) -> None:
    """At the other rate, the second turn would come after hours, and the wait for it would time out."""
    with (
        throttles.running(limit) as throttle,
        contextlib.closing(schedule.Turns(throttle, direction)) as turns,
    ):
        assert [turns.wait(1000) for _ in range(3)] == [None] * 3


class SeesAnotherPod(socket.socket):
    """A listener on loopback whose callers seem to come from another address."""

    def accept(self):
        return super().accept()[0], ("192.0.2.1", 1)


def test_a_package_pod_that_has_closed_its_connection_makes_room_for_the_next_one() -> None:
    listener = SeesAnotherPod(fileno=socket.create_server(("127.0.0.1", 0)).detach())
    address = listener.getsockname()
    with schedule.serving(rates.Limit(10**10, 10**10), listener):
        for _ in range(2 * schedule.MOST_REMOTE_CONNECTIONS):
            with socket.create_connection(address) as connection:
                connection.sendall(bytes(5))
                assert connection.recv(1)
                connection.shutdown(socket.SHUT_WR)
                assert not connection.recv(1)


def ask_for_turn(connection: socket.socket) -> bool:
    """Return whether the schedule grants a turn. Otherwise it has closed the connection."""
    try:
        connection.sendall(bytes(5))
        return bool(connection.recv(1))
    except ConnectionError:
        return False


@pytest.mark.parametrize(("kind", "served"), [(SeesAnotherPod, 8), (socket.socket, 10)], ids=["pod", "local"])
def test_only_other_pods_are_limited_to_eight_connections(kind: type[socket.socket], served: int) -> None:
    listener = kind(fileno=socket.create_server(("127.0.0.1", 0)).detach())
    address = listener.getsockname()
    with schedule.serving(rates.Limit(10**10, 10**10), listener), contextlib.ExitStack() as stack:
        with socket.create_connection(address) as earlier:  # it frees one place, and no more
            earlier.shutdown(socket.SHUT_WR)
            assert not earlier.recv(1)
        granted = [ask_for_turn(stack.enter_context(socket.create_connection(address))) for _ in range(10)]
    assert granted == [True] * served + [False] * (10 - served)


def test_turns_come_through_a_unix_socket_until_the_schedule_ends() -> None:
    limit = rates.Limit(10**10, 10**10)
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:  # tmp_path is too long
        listener = socket.create_server(f"{directory}/turns", family=socket.AF_UNIX)
        with schedule.serving(limit, listener):
            turns = schedule.Turns(throttling.Throttle(limit, f"unix:{directory}/turns"), rates.UPLOAD)
            stack.callback(turns.close)
            turns.wait(1000)
        assert listener.fileno() == -1
        with pytest.raises(ConnectionError):
            turns.wait(1000)


def test_a_turn_that_is_not_due_is_withheld_until_the_wait_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    """At 1 bit/s, the first turn books the link for hours."""
    with throttles.running(rates.Limit(upload=1)) as throttle:
        with contextlib.closing(schedule.Turns(throttle, rates.UPLOAD)) as turns:
            turns.wait(1000)
        monkeypatch.setattr(schedule, "ANSWER_SECONDS", 0.1)
        with contextlib.closing(schedule.Turns(throttle, rates.UPLOAD)) as turns, pytest.raises(TimeoutError):
            turns.wait(1000)


@pytest.mark.parametrize(("rate", "size"), [(100_000, 1400), (10**7, 8 * 1400), (10**10, 2**20)])
def test_a_turn_has_the_whole_packets_of_ten_milliseconds_within_bounds(rate: int, size: int) -> None:
    assert schedule.turn_bytes(rate) == size


def test_a_relay_gives_up_on_a_silent_unix_socket_and_closes_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(schedule, "ANSWER_SECONDS", 0.1)
    with (
        tempfile.TemporaryDirectory() as directory,
        socket.create_server(f"{directory}/turns", family=socket.AF_UNIX) as listener,
    ):
        turns = schedule.Turns(throttling.Throttle(TWO_MBIT, f"unix:{directory}/turns"), rates.UPLOAD)
        with pytest.raises(TimeoutError):
            turns.wait(1000)
        turns.close()
        with listener.accept()[0] as accepted:
            assert accepted.recv(100) and not accepted.recv(100)
