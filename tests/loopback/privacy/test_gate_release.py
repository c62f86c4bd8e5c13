"""A gate with a `release` over gRPC: what the hub can tell about an app, and what survives a restart."""

import asyncio
import functools
import hashlib
import os
import pathlib
import shutil
import threading
import tracemalloc
from collections.abc import Callable, Iterator

import numpy as np
import pytest
import structlog.testing
from flwr.app import Array, ConfigRecord, MetricRecord, RecordDict

from edge_agent.audit import verification
from edge_agent.gate import hold_watch, holds, routes, shared_models
from edge_agent.gate.filtering import drafts, inbox, message_files
from federation.api.owner_rules import release, statements
from federation.audit import events, files
from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.encoding import codec
from tests.conformance.apps.payloads import kinds
from tests.fakes import filtered_edge, system_calls, waiting
from tests.fakes.filtered_edge import FilteredEdge, content_of, message, records, reply, running

MODEL = {"weights": np.zeros((2, 3), np.float32), "bias": np.zeros(2), "personal": np.full(3, 7.0)}
TRAINED = {
    "weights": np.arange(6, dtype=np.float32).reshape(2, 3),
    "bias": np.ones(2),
    "personal": np.ones(3),
}
LARGE = {"weights": np.arange(400_000.0)}
SECRETS = ("Ada, 61", "Bartholomew, 148")


def padded(secret: str) -> RecordDict:
    header = "{'descr': '<f8', 'fortran_order': False, 'shape': (2,), }" + " " * len(secret)
    data = b"\x93NUMPY\x01\x00" + len(header).to_bytes(2, "little") + header.encode() + np.ones(2).tobytes()
    content = records(TRAINED)
    content["arrays"]["bias"] = Array(secret, (len(secret),), "numpy.ndarray", data)
    return content


def with_weights(weights: object) -> RecordDict:
    return records(TRAINED | {"weights": weights})


PASSING: dict[str, Callable[[str], RecordDict]] = {
    "another array": lambda secret: records(TRAINED | {"rows": list(secret.encode())}),
    "a withheld array": lambda secret: records(TRAINED | {"personal": np.full(3, len(secret))}),
    "array name": lambda secret: records(TRAINED | {secret: [1.0]}),
    "record names": lambda secret: RecordDict(
        {secret: records(TRAINED)["arrays"], secret * 2: MetricRecord()}
    ),
    "order": lambda secret: records(dict(sorted(TRAINED.items(), reverse=bool(len(secret) % 2)))),
    "dtype": lambda secret: with_weights(TRAINED["weights"].astype([">f8", "i2"][len(secret) % 2])),
    "layout": lambda secret: with_weights(TRAINED["weights"].copy("CF"[len(secret) % 2])),
    "npy header": padded,
    "low digits": lambda secret: with_weights(TRAINED["weights"] + len(secret) / 1000),
    "another metric": lambda secret: records(TRAINED, age=len(secret), **{secret: 1}),
    "metric list": lambda secret: records(TRAINED, loss=list(secret.encode())),
    "metric digits": lambda secret: records(TRAINED, loss=(len(secret) - 10) / 1e9),
    "metric type": lambda secret: records(TRAINED, loss=[1, 1.0][len(secret) % 2]),
    "example count": lambda secret: records(TRAINED, **{"num-examples": len(secret)}),
    "config": lambda secret: RecordDict(
        {**records(TRAINED), "config": ConfigRecord({"loss": secret, "blob": secret.encode() * 9000})}
    ),
}
OPAQUE = [name for name in kinds.NAMES if name not in ("float32", "integers")]
"""The hub takes these, but a gate passes only plain numbers."""


def with_payload(name: str, secret: str) -> RecordDict:
    payload, content = kinds.make(name, len(secret)), records(TRAINED)
    content["arrays"]["weights"] = Array(payload.dtype, payload.shape, payload.label, payload.data)
    return content


STOPPED: dict[str, Callable[[str], RecordDict]] = {
    "shape": lambda secret: with_weights(np.zeros(len(secret))),
    "text array": lambda secret: with_weights(np.full((2, 3), secret)),
    "NaN payload": lambda secret: with_weights(np.full((2, 3), 0x7FC00000 + len(secret), "u4").view("f4")),
    "missing array": lambda secret: records({secret: [1.0]}),
    "few examples": lambda secret: records(TRAINED, **{"num-examples": len(secret) % 5}),
    "size": lambda secret: records(TRAINED | {"rows": np.zeros(2_200_000 + len(secret))}),
    **{f"payload {name}": functools.partial(with_payload, name) for name in OPAQUE},
}


async def in_content(build: Callable[[str], RecordDict], edge: FilteredEdge, secret: str) -> None:
    await edge.client.send(reply("m1", build(secret)))


async def in_metadata(edge: FilteredEdge, secret: str) -> None:
    outgoing = reply("m1", records(TRAINED))
    for field in pb.MessageHeader.DESCRIPTOR.fields:
        default = getattr(pb.MessageHeader(), field.name)
        if type(default) in (str, int, float) and field.name != "message_id":
            setattr(outgoing.header, field.name, secret if default == "" else len(secret))
    outgoing.header.filters.append(secret)
    outgoing.header.MergeFromString(b"\xfa\x07" + bytes([len(secret)]) + secret.encode())  # an unknown field
    await edge.client.send(outgoing)


async def in_frames(edge: FilteredEdge, secret: str) -> None:
    await edge.client.say(log=pb.LogLines(lines=[secret]))
    await edge.client.say(output=pb.AppOutput(lines=[secret]))
    await edge.client.say(received=pb.TransferReceived(transfer_id=secret))
    await edge.client.send(reply(secret, records(TRAINED)))
    await edge.client.send(reply("m1", records(TRAINED)))
    await edge.client.send(reply("m1", records(TRAINED, loss=len(secret))))


async def in_connections(edge: FilteredEdge, secret: str) -> None:
    for _ in range(len(secret) % 5):
        await edge.connect(held=[secret.encode()], receiving=pb.TransferPosition(transfer_id=secret))
    await edge.client.send(reply("m1", records(TRAINED)))


async def in_error(edge: FilteredEdge, secret: str) -> None:
    error = pb.MessageError(
        code=len(secret), reason=secret, has_reason=True, lacks_evaluation=secret == SECRETS[0]
    )
    await edge.client.send(codec.OutgoingMessage(pb.MessageHeader(message_id="m1.reply", error=error), {}))


async def in_load_failure(edge: FilteredEdge, secret: str) -> None:
    await edge.dial()
    await edge.client.say(failure=pb.ClientFailure(reason=secret, message=secret, log_tail=[secret]))


CHANNELS = [
    *(pytest.param(functools.partial(in_content, build), True, id=name) for name, build in PASSING.items()),
    *(pytest.param(functools.partial(in_content, build), False, id=name) for name, build in STOPPED.items()),
    *((app, True) for app in (in_metadata, in_frames, in_connections)),
    *((app, False) for app in (in_error, in_load_failure)),
]


@pytest.fixture
def logged() -> Iterator[list]:
    with structlog.testing.capture_logs() as lines:
        yield lines


def audited(edge: FilteredEdge) -> list[events.Event]:
    """Return the events of the audit log, which must verify."""
    directory = edge.state / files.DIRECTORY
    lines = list(files.lines(files.segments(directory)))
    key = verification.public_key((directory / files.PUBLIC_KEY).read_text())
    assert not verification.verify(lines, key).findings
    return [events.from_line(line).event for line in lines]


@pytest.mark.promise("An app gets no rows past a rule that releases two arrays")
@pytest.mark.parametrize(("app", "passes"), CHANNELS)
async def test_apps_with_different_secrets_give_the_hub_the_same_bytes(
    tmp_path: pathlib.Path, app: Callable, passes: bool, logged: list
) -> None:
    transcripts = []
    for secret in SECRETS:
        async with running(
            tmp_path / secret, metrics="EachRound", round_to="0.25", minimum_examples=5
        ) as edge:
            await edge.hub.send(message("m1", MODEL))
            await edge.client.receive()
            await app(edge, secret)
            released = await edge.hub.receive()
            # The gate answers this one itself. Anything that it sent meanwhile is heard before.
            await edge.hub.send(message("m2", {}, "get_parameters"))
            await edge.hub.receive()
            assert edge.hub_calls.empty()
            transcripts.append(edge.hub.heard)
        for_owner = repr([logged, audited(edge)])
        assert secret not in for_owner
        assert f"({len(secret)},)" not in for_owner
    assert transcripts[0] == transcripts[1]
    if passes:
        arrays = {name: array.numpy() for name, array in content_of(released)["arrays"].items()}
        np.testing.assert_equal(arrays, TRAINED | {"personal": MODEL["personal"]})
        assert content_of(released)["metrics"]["num-examples"] == filtered_edge.EXAMPLES
        assert released.header.filters == ["arrays", "minimumExamples", "roundTo", "metrics"]
    else:
        assert released.header.error.code == release.STOPPED_CODE
        assert released.header.error.reason.endswith(drafts.WITHHELD)


async def test_the_audit_log_names_each_cause_and_counts_what_was_dropped(
    tmp_path: pathlib.Path, logged: list
) -> None:
    attempts = [
        (STOPPED["shape"], "Stopped WrongShape"),
        (STOPPED["text array"], "Stopped ReplyUnreadable"),
        (STOPPED["NaN payload"], "Stopped NotFinite"),
        (STOPPED["missing array"], "Stopped ArrayMissing"),
        (STOPPED["few examples"], "Stopped TooFewExamples"),
        (lambda secret: records(TRAINED, loss=1, **{"num-examples": 40}), "Sent "),
        (lambda secret: records(TRAINED, **{"num-examples": 9}), "Sent ExamplesReplaced"),
        (lambda secret: records(TRAINED, age=61), "Sent MetricsDropped"),
        (PASSING["record names"], "Sent RecordsRenamed"),
        (
            lambda secret: RecordDict({**records(TRAINED), "m": MetricRecord({"loss": 1})}),
            "Sent RecordsRenamed",
        ),
        (lambda secret: with_weights(TRAINED["weights"] * 100), "Sent ValuesChanged"),
        (lambda secret: records(TRAINED | {"rows": np.zeros(9)}, loss=[1, 2], age=61), "Sent PartsDropped"),
    ]
    rule = {"arrays": ["*"], "metrics": "EachRound", "minimum_examples": 5, "clip_norm": "20"}
    async with running(tmp_path, **rule) as edge:
        await edge.hub.send(message("m1", MODEL))
        await edge.client.receive()
        await in_error(edge, SECRETS[0])
        await edge.hub.receive()
        for index, (build, _) in enumerate(attempts):
            await edge.exchange(message(f"n{index}", MODEL), build(SECRETS[0]))
    lines = audited(edge)
    expected = ["Stopped AppFailed", *(line for _, line in attempts)]
    assert [f"{line.kind} {line.reason}" for line in lines] == expected
    assert "AppFailed" in repr(logged)
    assert lines[-2].details["changed_percent"] == "97"
    assert lines[-1].message.startswith("dropped 1 array, 1 metric, 1 other value")
    assert lines[-1].details["dropped_arrays"] == "1"


async def test_a_dropped_value_without_any_bytes_is_counted(tmp_path: pathlib.Path) -> None:
    async with running(tmp_path) as edge:
        await edge.hub.send(message("m1", MODEL))
        await edge.client.receive()
        outgoing = reply("m1", records(TRAINED))
        outgoing.header.records.add(name="config").config.entries.add()
        await edge.client.send(outgoing)
        await edge.hub.receive()
    assert [line.reason for line in audited(edge)] == ["PartsDropped"]


async def test_a_train_message_without_arrays_is_refused_with_its_own_cause(tmp_path: pathlib.Path) -> None:
    async with running(tmp_path, arrays=["*"]) as edge:
        await edge.hub.send(message("m1", {}))
        assert "the train message has no arrays" in (await edge.hub.receive()).header.error.reason


async def test_a_cause_survives_a_restart_before_its_audit_line(tmp_path: pathlib.Path) -> None:
    async with running(tmp_path, reply_interval_seconds=2) as edge:
        await edge.hub.send(message("m1", MODEL))
        await edge.client.receive()
        await in_error(edge, SECRETS[0])
        await waiting.until_async((edge.spool / "1.reply").exists)
        await edge.restart()
        await edge.hub.receive()
    assert {line.reason for line in audited(edge)} == {"AppFailed"}


@pytest.mark.parametrize(("name", "first"), [("steps", 0), ("bn.num_batches_tracked", 0.0)])
async def test_a_counter_keeps_its_own_norm_after_an_average_has_made_it_a_float(
    tmp_path: pathlib.Path, name: str, first: float
) -> None:
    async with running(tmp_path, arrays=["*"], clip_norm="1") as edge:
        for index, counter in enumerate((first, 1.5)):
            sent, trained = {"w": [0.0], name: counter}, {"w": [0.25], name: counter + 100}
            arrays = content_of(await edge.exchange(message(f"m{index}", sent), records(trained)))["arrays"]
            assert (arrays["w"].numpy().tolist(), arrays[name].numpy()) == ([0.25], counter + 1)
            await edge.restart()
    assert {line.message for line in audited(edge)} == {f"filters limited the integer arrays {name}"}


ALL = {"arrays": ["*"], "metrics": "EachRound"}


@pytest.mark.parametrize(
    ("rule", "kind", "expected"),
    [
        (ALL | {"clip_norm": "100", "round_to": "0.001"}, "train", []),
        (ALL | {"clip_norm": "1"}, "train", ["Clipped"]),
        (ALL | {"clip_norm": "1", "round_to": "0.01"}, "train", ["Clipped"]),
        (ALL | {"round_to": "6"}, "train", ["Rounded"]),
        ({}, "train", ["ArraysWithheld", "MetricsPostponed"]),
        ({"metrics": "Never"}, "evaluate", ["MetricsWithheld"]),
        (ALL | {"metric_names": ["f1"]}, "evaluate", ["MetricsUnlisted"]),
        (ALL, "query", ["QueryFiltered"]),
    ],
)
async def test_the_hub_is_told_what_the_rule_does(
    tmp_path: pathlib.Path, rule: dict, kind: str, expected: list[str]
) -> None:
    async with running(tmp_path, **rule) as edge:
        released = await edge.exchange(message("m1", MODEL, kind), records(TRAINED, loss=1))
    assert released.header.notices == expected


async def test_a_notice_does_not_tell_how_large_an_update_was(tmp_path: pathlib.Path) -> None:
    transcripts = []
    for change in (1, 2, 1024):
        async with running(tmp_path / str(change), arrays=["*"], clip_norm="1") as edge:
            await edge.exchange(message("m1", {"w": [0.0], "n": 0}), records({"w": [change], "n": change}))
            transcripts.append(bytes(edge.hub.heard))
    assert len(set(transcripts)) == 1


async def test_a_quick_reply_waits_for_the_time_grid(tmp_path: pathlib.Path) -> None:
    async with running(tmp_path, reply_interval_seconds=1) as edge:
        began_at = asyncio.get_running_loop().time()
        await edge.exchange(message("m1", MODEL), records(TRAINED))
        assert asyncio.get_running_loop().time() - began_at >= 1


@pytest.mark.parametrize("is_given_up", [False, True])
async def test_a_silent_app_counts_as_failed(tmp_path: pathlib.Path, is_given_up: bool) -> None:
    async with running(tmp_path, reply_deadline_seconds=3600 if is_given_up else 1) as edge:
        if is_given_up:
            routes.locate_failure_mark(edge.state, filtered_edge.NAME).touch()
        await edge.hub.send(message("m1", MODEL))
        assert (await edge.hub.receive()).header.error.reason.endswith(drafts.WITHHELD)


async def test_a_hub_gets_one_last_round_and_no_more_replies_than_allowed(tmp_path: pathlib.Path) -> None:
    async with running(tmp_path, maximum_replies=3) as edge:
        losses = []
        for index, round_ in enumerate((2, 3, 3)):
            released = await edge.exchange(
                message(f"m{index}", MODEL, "evaluate", round_), records(TRAINED, loss=2)
            )
            assert list(content_of(released)) == ["metrics"]
            losses.append(content_of(released)["metrics"].get("loss"))
            await edge.restart()
        assert losses == [None, 2, None]
        await edge.hub.send(message("m4", MODEL))
        assert "maximumReplies allows 3" in (await edge.hub.receive()).header.error.reason


@pytest.mark.parametrize(
    ("rule", "cause"),
    [
        ({"maximum_array_bytes": "39"}, "the arrays have 40 bytes, and release.maximumArrayBytes allows 39"),
        ({"minimum_examples": 41}, "fewer than release.minimumExamples"),
        ({"filters": [{"name": "absent"}]}, "the filter absent cannot be loaded"),
        ({"arrays": ["kernel"]}, "no array that release.arrays names"),
    ],
)
async def test_the_hub_reads_a_cause_in_which_the_app_has_no_part(
    tmp_path: pathlib.Path, rule: dict, cause: str
) -> None:
    async with running(tmp_path, **rule) as edge:
        await edge.hub.send(message("m1", MODEL))
        assert cause in (await edge.hub.receive()).header.error.reason


async def test_each_transfer_resumes_at_its_offset_after_a_restart(tmp_path: pathlib.Path) -> None:
    sent, answer = message("m1", LARGE), reply("m1", records({"weights": LARGE["weights"] + 1}))
    async with running(tmp_path, maximum_array_bytes="4Mi") as edge:

        def has_a_chunk() -> bool:
            return any(path.stat().st_size == limits.CHUNK_BYTES for path in edge.spool.glob("*.partial"))

        async def receive_with_a_restart(peer: filtered_edge.Peer) -> codec.OutgoingMessage:
            peer.incoming.begin(await peer.until("begin"))
            peer.incoming.chunk(await peer.frame())
            await edge.restart()
            begin = await peer.until("begin")
            assert begin.offset == limits.CHUNK_BYTES
            peer.incoming.begin(begin)
            return await peer.receive()

        await edge.hub.send(sent, chunks=1)
        await waiting.until_async(has_a_chunk)
        hello, _ = await edge.restart()
        assert hello.receiving.offset == limits.CHUNK_BYTES
        await edge.hub.send(sent, hello.receiving)
        assert (await receive_with_a_restart(edge.client)).digests == sent.digests
        await edge.client.send(answer, chunks=1)
        await waiting.until_async(has_a_chunk)
        _, welcome = await edge.restart()
        assert welcome.receiving.offset == limits.CHUNK_BYTES
        await edge.client.send(answer, welcome.receiving)
        released = await receive_with_a_restart(edge.hub)
        assert released.digests == answer.digests

        await edge.hub.say(received=pb.TransferReceived(transfer_id="m1.reply"))
        await waiting.until_async(lambda: [path.name for path in edge.spool.iterdir()] == ["tally.json"])
    audit = "".join(path.read_text() for path in edge.state.rglob("*.jsonl"))
    assert audit.count(hashlib.sha256(b"".join(released.chunks())).hexdigest()) == 1


@pytest.mark.parametrize("knows_earlier_rule", [True, False])
async def test_a_stored_reply_does_not_leave_under_another_rule(
    tmp_path: pathlib.Path, knows_earlier_rule: bool
) -> None:
    async with running(tmp_path) as edge:
        await edge.hub.send(message("m1", MODEL))
        await edge.client.receive()
        await edge.client.send(reply("m1", records(TRAINED)))
        await edge.hub.until("begin")
        await edge.stop()
        if not knows_earlier_rule:
            edge.spool.with_name("last-filtered-route.json").unlink()
        edge.publish(arrays=["bias"])
        await edge.start()
        assert "changed the rule" in (await edge.hub.receive()).header.error.reason


async def test_a_sent_reply_keeps_its_bytes_under_each_rule_that_allows_it(tmp_path: pathlib.Path) -> None:
    async with running(tmp_path, clip_norm="1") as edge:
        await edge.hub.send(message("m1", MODEL))
        await edge.client.receive()
        await edge.client.send(reply("m1", records(TRAINED)))
        await edge.hub.until("begin")
        for looser_then_stricter in ({"arrays": ["*"]}, {"clip_norm": "2", "maximum_replies": 1}):
            await edge.stop()
            edge.publish(**looser_then_stricter)
            await edge.start()
        released = await edge.hub.receive()
    (sent,) = audited(edge)
    assert sent.sha256 == hashlib.sha256(b"".join(released.chunks())).hexdigest()
    # The change has the norm sqrt(0 + 1 + 4 + 9 + 16 + 25 + 1 + 1).
    assert content_of(released)["arrays"]["bias"].numpy() == pytest.approx([57**-0.5] * 2)


@pytest.mark.parametrize(("examples", "leaves"), [(39, True), (38, False), (None, False)])
async def test_a_stored_reply_leaves_after_the_examples_were_corrected(
    tmp_path: pathlib.Path, examples: int | None, leaves: bool
) -> None:
    async with running(tmp_path, minimum_examples=39) as edge:
        await edge.hub.send(message("m1", MODEL))
        await edge.client.receive()
        await edge.client.send(reply("m1", records(TRAINED)))
        await edge.hub.until("begin")
        await edge.stop()
        published = routes.RouteDirectory(tmp_path / "routes")
        (route,) = published.read().values()
        published.publish(route.model_copy(update={"examples": examples}))
        await edge.start()
        assert (await edge.hub.receive()).header.has_content == leaves


async def test_a_restarted_gate_names_the_message_that_it_would_not_answer_again(
    tmp_path: pathlib.Path,
) -> None:
    async with running(tmp_path) as edge:
        await edge.hub.send(message("m1", MODEL))
        await edge.client.receive()
        await edge.hub.say(withdrawn=pb.MessageWithdrawn(message_id="m1"))
        await waiting.until_async(lambda: not list(edge.spool.glob("*.message")))
        hello, _ = await edge.restart()
        assert hello.last_settled == "m1"


async def test_a_stored_reply_leaves_after_the_edges_files_have_moved(tmp_path: pathlib.Path) -> None:
    """A resumed simulation has its state in a new directory."""
    async with running(tmp_path) as edge:
        await edge.hub.send(message("m1", MODEL))
        await edge.client.receive()
        await edge.client.send(reply("m1", records(TRAINED)))
        await edge.hub.until("begin")
        await edge.stop()
        published = routes.RouteDirectory(tmp_path / "routes")
        (route,) = published.read().values()
        moved = shutil.copytree(route.credential_directory, tmp_path / "moved", symlinks=True)
        published.publish(route.model_copy(update={"credential_directory": moved}))
        await edge.start()
        released = content_of(await edge.hub.receive())
        assert (released["arrays"]["bias"].numpy() == TRAINED["bias"]).all()


async def test_a_withdrawn_message_is_not_answered_and_its_arrays_are_held(tmp_path: pathlib.Path) -> None:
    async with running(tmp_path) as edge:
        await edge.hub.send(message("m1", MODEL))
        first = await edge.client.receive()
        await edge.hub.say(withdrawn=pb.MessageWithdrawn(message_id="m1"))
        assert (await edge.client.until("withdrawn")).message_id == "m1"
        await edge.client.send(reply("m1", records(TRAINED)))
        await edge.hub.send(message("m2", MODEL | {"bias": np.full(2, 3.0)}), cached=first.digests)
        await edge.client.receive()
        await edge.client.send(reply("m2", records(TRAINED)))
        released = await edge.hub.receive()
        assert released.header.reply_to_message_id == "m2"
        assert content_of(released)["arrays"]["personal"].numpy().tolist() == [7, 7, 7]
        await edge.hub.say(goodbye=pb.Goodbye(reason="TrainingEnded"))
        assert (await edge.client.until("goodbye")).reason == "TrainingEnded"
    withdrawn, sent = audited(edge)
    assert (withdrawn.kind, withdrawn.reason, withdrawn.message_type) == ("Stopped", "Withdrawn", "train")
    assert sent.kind == "Sent"


async def test_a_reply_may_begin_while_its_withdrawn_message_is_removed(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    has_begun = threading.Event()

    def remove_first(path: object, *_: object) -> None:
        if str(path).endswith("1.message") and threading.current_thread() is threading.main_thread():
            has_begun.set()
            while os.access(path, os.F_OK):
                os.sched_yield()

    async with running(tmp_path) as edge:
        await edge.hub.send(message("m1", MODEL))
        await edge.client.receive()
        system_calls.before(monkeypatch, "stat", remove_first)
        system_calls.before(
            monkeypatch, "replace", lambda _, path: str(path).endswith("tally.json") and has_begun.wait()
        )
        try:
            await edge.hub.say(withdrawn=pb.MessageWithdrawn(message_id="m1"))
            await edge.client.until("withdrawn")
            await edge.client.send(reply("m1", records(TRAINED)))
            await edge.hub.send(message("m2", MODEL))
            assert (await edge.client.receive()).header.message_id == "m2"
        finally:
            has_begun.set()


@pytest.mark.slow
async def test_a_large_model_is_filtered_in_little_memory(tmp_path: pathlib.Path) -> None:
    sent = message("m1", {"weights": np.zeros(16 * 1024**2, "f4")})
    answer = reply("m1", records({"weights": np.ones(16 * 1024**2, "f4")}))
    async with running(tmp_path, maximum_array_bytes="64Mi", clip_norm="1", round_to="1e-6") as edge:
        tracemalloc.start()
        try:
            await edge.hub.send(sent)
            await edge.client.until("begin")
            await edge.client.send(answer)
            assert (await edge.hub.until("begin")).total_bytes > 64 * 1024**2
            assert tracemalloc.get_traced_memory()[1] < 24 * 1024**2
        finally:
            tracemalloc.stop()


async def test_a_reply_waits_for_its_message_at_a_gate_that_starts_in_mid_round(
    tmp_path: pathlib.Path,
) -> None:
    async with running(tmp_path) as edge:
        await edge.client.send(reply("m1", records(TRAINED)))
        await edge.hub.send(message("m1", MODEL))
        assert (await edge.hub.receive()).header.has_content


@pytest.mark.parametrize(("dataset", "bias"), [("rows", [1, 1]), ("public", [0, 0])])
async def test_an_unfiltered_reply_is_kept_only_for_its_data_set(
    tmp_path: pathlib.Path, dataset: str, bias: list[int]
) -> None:
    async with running(tmp_path) as edge:
        await edge.hub.send(message("m1", MODEL))
        await edge.hub.send(message("m2", MODEL))
        while (await edge.hub.until("received")).transfer_id != "m2":
            pass
        await edge.client.receive()
        await edge.client.send(reply("m2", records(TRAINED)))  # it waits behind the unanswered m1
        await waiting.until_async((edge.spool / "2.copy-0").exists)
        await edge.stop()
        edge.reassign(dataset)
        await edge.start()
        for message_id in ("m1", "m2"):
            await edge.client.send(reply(message_id, records(MODEL)))
        released = [await edge.hub.receive(), await edge.hub.receive()]
        (second,) = (answer for answer in released if answer.header.reply_to_message_id == "m2")
        assert content_of(second)["arrays"]["bias"].numpy().tolist() == bias


@pytest.mark.promise(
    "A reply that the gate has stopped is in the audit log, even if the training ends at once"
)
async def test_a_stopped_reply_is_audited_before_its_tick_and_only_once(tmp_path: pathlib.Path) -> None:
    async with running(tmp_path) as edge:
        await edge.stop()
        edge.publish(reply_interval_seconds=3600)  # the first connection would wait for a tick, too
        await edge.start()
        await edge.hub.send(message("m", MODEL))
        await edge.client.send(
            reply((await edge.client.receive()).header.message_id, with_weights(np.ones(7)))
        )
        await waiting.until_async(
            lambda: any(b"WrongShape" in path.read_bytes() for path in edge.state.glob("audit/*.jsonl"))
        )
        await edge.restart()
        await edge.hub.say(withdrawn=pb.MessageWithdrawn(message_id="m"))
        await waiting.until_async(lambda: not list(edge.spool.glob("*.message")))
    assert [(line.kind, line.reason) for line in audited(edge)] == [("Stopped", "WrongShape")]


async def test_an_approval_bounds_the_replies_and_a_line_tells_content_from_overhead(
    tmp_path: pathlib.Path,
) -> None:
    async with running(tmp_path) as edge:
        published = routes.RouteDirectory(tmp_path / "routes")
        await edge.stop()
        published.publish(published.read()[filtered_edge.NAME].model_copy(update={"approved_replies": 1}))
        await edge.start()
        await edge.exchange(message("m", MODEL, round_=3), records(MODEL, loss=0.5))
        await edge.hub.send(message("n", MODEL))
        assert "approval of 3 rounds covers 1 replies" in (await edge.hub.receive()).header.error.reason
    values = sum(MODEL[name].nbytes for name in ("weights", "bias"))
    assert audited(edge)[0].details["content_bytes"] == str(values + 8)


@pytest.mark.parametrize("limit", ["approved_replies", "maximum_replies"])
async def test_a_training_that_is_created_again_continues_the_count_of_its_approval(
    tmp_path: pathlib.Path, limit: str
) -> None:
    async with running(tmp_path, maximum_replies=2 if limit == "maximum_replies" else 100) as edge:
        published = routes.RouteDirectory(tmp_path / "routes")

        async def create_again(uid: str, approval: str) -> None:
            await edge.stop()
            shutil.rmtree(routes.locate_state(edge.state, filtered_edge.NAME))  # as the agent does
            approved = 2 if limit == "approved_replies" else None
            changes = {"uid": uid, "approval": approval * 64, "approved_replies": approved}
            published.publish(published.read()[filtered_edge.NAME].model_copy(update=changes))
            await edge.start()

        for uid in ("first", "second"):
            await create_again(uid, "a")
            assert not (await edge.exchange(message(uid, MODEL), records(MODEL))).header.HasField("error")
        await create_again("third", "a")
        await edge.hub.send(message("third", MODEL))
        refusal = (await edge.hub.receive()).header.error.reason
        assert "covers 2 replies, and earlier trainings of this name have used 2" in refusal
        await create_again("fourth", "b")
        assert not (await edge.exchange(message("fourth", MODEL), records(MODEL))).header.HasField("error")


@pytest.mark.promise("All runs of a project together send no more replies than its owner has approved")
async def test_a_dishonest_hub_gets_no_reply_beyond_a_projects_allowance(tmp_path: pathlib.Path) -> None:
    """It asks each run for more than its share, calls every round the last, and creates run after run."""
    replies = []
    async with running(tmp_path) as edge:
        published = routes.RouteDirectory(tmp_path / "routes")
        for run in ("first", "second", "third", "fourth"):
            await edge.stop()
            shutil.rmtree(routes.locate_state(edge.state, filtered_edge.NAME))  # as the agent does
            changes = {"uid": run, "approval": "a" * 64, "approved_replies": 2, "allowance": 5}
            published.publish(published.read()[filtered_edge.NAME].model_copy(update=changes))
            await edge.start()
            for number in range(3):
                sent = message(f"{run}-{number}", MODEL, round_=3)
                if number < 2 and len(replies) < 5:
                    replies.append(await edge.exchange(sent, records(TRAINED, loss=1)))
                    continue
                await edge.hub.send(sent)
                refused = await edge.hub.receive()
                assert "or all runs the 5 of the owner's approval" in refused.header.error.reason
                await edge.hub.say(received=pb.TransferReceived(transfer_id=refused.header.message_id))

    assert [released.header.has_content for released in replies] == [True] * 5
    assert sum(event.kind is events.Kind.SENT for event in audited(edge)) == 5


async def test_the_gate_keeps_the_newest_shared_model_within_the_approved_size(
    tmp_path: pathlib.Path,
) -> None:
    model = statements.SharedModel(training="heart", round=5, maximum_bytes=100_000)
    sharing = statements.Sharing(project="lab/heart", model=model, run_config="{}")
    async with running(tmp_path, metrics="EachRound") as edge:
        published = routes.RouteDirectory(tmp_path / "routes")
        await edge.stop()
        published.publish(published.read()[filtered_edge.NAME].model_copy(update={"sharing": sharing}))
        await edge.start()

        await edge.exchange(message("trained", MODEL), records(TRAINED))
        assert shared_models.list_cards(edge.state) == {}
        for number, arrays in enumerate((MODEL, TRAINED)):
            await edge.exchange(message(f"m{number}", arrays, "evaluate", round_=3), records({}, loss=number))
        await edge.hub.send(message("large", {"w": np.zeros(20_000)}, "evaluate"))
        assert "the owner has approved 100,000" in (await edge.hub.receive()).header.error.reason

    (card,) = shared_models.list_cards(edge.state).values()
    assert (card["round"], card["metrics"][0]["values"]) == (5, {"loss": 1})
    (stored,) = edge.state.glob("shared-models/lab.heart/message")
    assert message_files.read(stored).header.message_id == "m1"

    stored.parent.rename(stored.parent.with_name(".lab.heart.old"))  # a power cut during the next replacement
    assert shared_models.list_cards(edge.state) == {"lab/heart": card}


@pytest.mark.parametrize("lacks_evaluation", [True, False])
async def test_an_app_without_an_evaluation_shares_its_model_and_a_failing_one_does_not(
    tmp_path: pathlib.Path, lacks_evaluation: bool
) -> None:
    model = statements.SharedModel(training="heart", round=5, maximum_bytes=100_000)
    sharing = statements.Sharing(project="lab/heart", model=model, run_config="{}")
    error = pb.MessageError(code=2, reason=SECRETS[0], has_reason=True, lacks_evaluation=lacks_evaluation)
    async with running(tmp_path, metrics="EachRound") as edge:
        published = routes.RouteDirectory(tmp_path / "routes")
        await edge.stop()
        published.publish(published.read()[filtered_edge.NAME].model_copy(update={"sharing": sharing}))
        await edge.start()
        await edge.hub.send(message("m1", MODEL, "evaluate"))
        await edge.client.receive()
        await edge.client.send(
            codec.OutgoingMessage(pb.MessageHeader(message_id="m1.reply", error=error), {})
        )
        released = await edge.hub.receive()

    assert SECRETS[0] not in str(released.header)
    assert released.header.HasField("error") != lacks_evaluation
    cards = shared_models.list_cards(edge.state)
    assert [card["metrics"][0]["values"] for card in cards.values()] == [{}] * lacks_evaluation


async def test_the_route_of_an_evaluation_gives_the_app_no_other_message(tmp_path: pathlib.Path) -> None:
    async with running(tmp_path) as edge:
        published = routes.RouteDirectory(tmp_path / "routes")
        await edge.stop()
        route = published.read()[filtered_edge.NAME]
        published.publish(route.model_copy(update={"only_message_type": "evaluate"}))
        await edge.start()
        for kind in ("train", "query", "train.evaluate"):
            await edge.hub.send(message(kind, MODEL, kind))
            assert "has allowed only evaluate messages" in (await edge.hub.receive()).header.error.reason
        evaluation = await edge.exchange(message("e", MODEL, "evaluate.test", 3), records(TRAINED, loss=0.5))
    assert dict(content_of(evaluation)) == {"metrics": MetricRecord({"loss": 0.5, "num-examples": 40})}


async def test_a_gate_that_cannot_store_a_message_stops_the_client_until_its_disk_works(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hold_watch, "FIRST_DELAY_SECONDS", 1.0)
    monkeypatch.setattr(hold_watch, "POLL_SECONDS", 0.2)
    published = routes.RouteDirectory(tmp_path / "routes")
    async with running(tmp_path) as edge:
        monkeypatch.setattr(inbox, "RESERVED_BYTES", 2**62)
        await edge.hub.send(message("1", MODEL))
        await waiting.until_async(
            lambda: holds.read_all(published.path) == {filtered_edge.NAME: holds.NO_DISK}
        )
        published.withdraw(filtered_edge.NAME)  # as the agent does
        await waiting.until_async(lambda: not holds.read_all(published.path))


async def test_the_rule_chooses_which_metrics_are_integers(tmp_path: pathlib.Path) -> None:
    rule = {"metrics": "EachRound", "metric_names": ("loss", "steps"), "integer_metrics": ("steps",)}
    async with running(tmp_path, **rule) as edge:
        released = await edge.exchange(message("m1", MODEL, "evaluate"), records({}, loss=2, steps=7.0))
        metrics = content_of(released)["metrics"]
        assert (repr(metrics["loss"]), repr(metrics["steps"])) == ("2.0", "7")
        assert drafts.count_content_bytes(released, release.Release(**rule)) == 16

        for number, steps in enumerate((7.5, 2.0**60), start=2):
            stopped = await edge.exchange(message(f"m{number}", MODEL, "evaluate"), records({}, steps=steps))
            assert stopped.header.error.reason.endswith(drafts.WITHHELD)
            assert "steps is in release.integerMetrics" in await edge.client.until("stopped")
