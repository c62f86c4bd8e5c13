"""Filters, and the way from an app's reply to the message that leaves."""

import dataclasses
import pathlib
import random
from collections.abc import Iterator

import numpy as np
import pytest
from flwr import common
from flwr.app import RecordDict
from flwr.compat.common import recorddict_compat as compat

from edge_agent.agent.serving import concealment
from edge_agent.gate.filtering import drafts, inbox, message_files, reading, spool, waiting
from edge_agent.gate.filters import chain, replies
from federation.api.owner_rules import release_words
from federation.api.owner_rules.release import Release
from federation.flower import messages
from federation.wire.encoding import codec
from federation.wire.streams import transfers
from tests.fakes.filtered_edge import content_of, message, records, reply

SEEDS = range(20)


def released(
    path: pathlib.Path, sent: codec.OutgoingMessage, content: RecordDict, **rule: object
) -> RecordDict:
    release = Release.model_validate({"arrays": ["*"], **rule})
    request = reading.read_request(sent, release, examples=9, is_last_round=True, filter_names=())
    filtered = chain.apply(chain.load(release), reading.read_reply(request, reply("m", content)))
    message_files.write(path / "reply", drafts.draft_reply(request, filtered))
    return content_of(message_files.read(path / "reply"))


def arrays_of(rng: np.random.Generator) -> Iterator[tuple[str, np.ndarray]]:
    for name in "abc":
        values = np.asarray(rng.uniform(0, 50, rng.integers(0, 7, rng.integers(4))))
        yield name, values.astype(rng.choice(["f2", "f4", ">f8", "i8", "u1"]), order=rng.choice(["C", "F"]))


@pytest.mark.parametrize("seed", SEEDS)
def test_allowed_values_leave_exactly(
    tmp_path: pathlib.Path, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replies, "BLOCK_VALUES", 7)
    trained = dict(arrays_of(np.random.default_rng(seed)))
    sent = message("m", {name: np.ones_like(values) for name, values in trained.items()})
    arrays = released(tmp_path, sent, records(trained))["arrays"]
    for name, values in trained.items():
        np.testing.assert_array_equal(arrays[name].numpy(), values, strict=True)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_change_is_clipped_and_rounded_toward_zero(tmp_path: pathlib.Path, seed: int) -> None:
    rng = np.random.default_rng(seed)
    model, change = rng.normal(size=(2, 30)), rng.normal(size=(2, 30)) * 10 ** rng.uniform(-2, 2)
    sent, trained = (dict(zip("ab", rows, strict=True)) for rows in (model, model + change))
    arrays = released(tmp_path, message("m", sent), records(trained), clipNorm="2", roundTo="0.01")["arrays"]
    result = np.stack(arrays.to_numpy_ndarrays()) - model
    assert np.linalg.norm(result) <= 2
    np.testing.assert_allclose(result, result.round(2), atol=1e-12)
    np.testing.assert_allclose(result, change * min(1, 2 / np.linalg.norm(change)), atol=0.01)


COUNTED = {"w": np.zeros(4, "f4"), "bn.num_batches_tracked": np.int64(7)}
COUNTED_ON = {"w": np.full(4, 0.25, "f4"), "bn.num_batches_tracked": np.int64(107)}


@pytest.mark.parametrize(
    ("rule", "counter"),
    [
        ({"clipNorm": "1"}, 8),
        ({"clipNorm": "1", "integerClipNorm": "1000"}, 107),
        ({"integerClipNorm": "50"}, 57),
    ],
)
def test_a_counter_has_its_own_norm(tmp_path: pathlib.Path, rule: dict, counter: int) -> None:
    arrays = released(tmp_path, message("m", COUNTED), records(COUNTED_ON), **rule)["arrays"]
    assert arrays["w"].numpy().tolist() == [0.25] * 4
    assert arrays["bn.num_batches_tracked"].numpy() == counter


def test_a_hub_that_sends_its_model_as_integers_escapes_no_norm(tmp_path: pathlib.Path) -> None:
    sent = {"a": np.zeros(50, "i8"), "b": np.zeros(50, bool)}
    rows = {"a": np.arange(50) ** 2, "b": np.ones(50, bool)}
    arrays = released(tmp_path, message("m", sent), records(rows), clipNorm="9")["arrays"]
    assert 0 < np.linalg.norm(np.concatenate(arrays.to_numpy_ndarrays())) <= 9


def test_a_fine_step_leaves_integers_whole(tmp_path: pathlib.Path) -> None:
    arrays = released(tmp_path, message("m", COUNTED), records(COUNTED_ON), roundTo="0.3")["arrays"]
    assert arrays["bn.num_batches_tracked"].numpy() == 107


def test_flowers_older_strategies_can_read_the_replies(tmp_path: pathlib.Path) -> None:
    model, trained = (common.ndarrays_to_parameters([np.full(2, value)]) for value in (0.0, 1.0))
    status, metrics = common.Status(common.Code.OK, "Ada"), {"accuracy": 0.5, "name": "Ada"}
    success = common.Status(common.Code.OK, "Success")

    sent = messages.content_to_wire(compat.fitins_to_recorddict(common.FitIns(model, {}), True))
    sent.header.message_type = "train"
    content = compat.fitres_to_recorddict(common.FitRes(status, trained, 61, metrics), True)
    fit = compat.recorddict_to_fitres(released(tmp_path, sent, content), True)
    assert fit == common.FitRes(success, trained, 9, {"accuracy": 0.5})

    sent = messages.content_to_wire(compat.evaluateins_to_recorddict(common.EvaluateIns(model, {}), True))
    sent.header.message_type = "evaluate"
    content = compat.evaluateres_to_recorddict(common.EvaluateRes(status, 0.25, 61, metrics))
    evaluation = compat.recorddict_to_evaluateres(released(tmp_path, sent, content))
    assert evaluation == common.EvaluateRes(success, 0.25, 9, {"accuracy": 0.5})


def test_an_installed_filter_runs_before_clipping(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "consortium.py").write_text(
        "def scale(reply, settings):\n    return reply.with_changes(lambda c: c * float(settings['by']))\n"
    )
    (package := tmp_path / "consortium-1.dist-info").mkdir()
    (package / "entry_points.txt").write_text("[hanse.filters]\nscale = consortium:scale\n")
    monkeypatch.syspath_prepend(tmp_path)
    rule = {"filters": [{"name": "scale", "settings": {"by": "-8"}}], "clipNorm": "2"}
    content = released(tmp_path, message("m", {"a": [0.0]}), records({"a": [1.0]}), **rule)
    assert content["arrays"]["a"].numpy().tolist() == [-2]


def refuses(_reply: replies.Reply, _settings: object) -> replies.Reply:
    raise replies.Refused("Ada")


@pytest.mark.parametrize(
    "broken",
    [
        refuses,
        lambda answer, settings: None,
        lambda answer, settings: dataclasses.replace(answer, arrays=()),
        lambda answer, settings: answer.with_changes(lambda change: settings["absent"]),
        lambda answer, settings: answer.with_changes(lambda change: change / 0),
        lambda answer, settings: answer.with_changes(lambda change: np.zeros(5)),
    ],
)
def test_a_failing_filter_lets_nothing_pass(broken: replies.Filter) -> None:
    sent = message("m", {"a": [0.0]})
    request = reading.read_request(
        sent, Release(arrays=("a",)), examples=9, is_last_round=False, filter_names=()
    )
    with pytest.raises(replies.Stopped) as stop:
        chain.apply([chain.Link("broken", broken, {})], request.unchanged)
    error = drafts.draft_error(sent.header, stop.value).header.error
    assert error.is_withheld and error.reason.endswith(drafts.WITHHELD)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_message_arrives_whole_wherever_the_gate_dies(tmp_path: pathlib.Path, seed: int) -> None:
    rng, sent = random.Random(seed), message("m", dict(arrays_of(np.random.default_rng(seed))))
    partial, stored = tmp_path / "partial", tmp_path / "stored"
    stream = b"".join(sent.chunks())
    partial.write_bytes(stream[: rng.randint(0, len(stream))] if seed else stream + b"half an index")
    successor = inbox.Inbox(partial, lambda _, file: file.replace(stored), holds=False)
    transfer = transfers.Outgoing(sent)
    for frame in (transfer.begin(successor.link_up()), *transfer.chunks(rng.randint(1, 200))):
        successor.take(frame)
    assert b"".join(message_files.read(stored).chunks()) == stream

    stored.write_bytes(stored.read_bytes()[: -rng.randint(1, 200)])
    with pytest.raises(OSError, match="damaged"):
        message_files.read(stored)


def test_damaged_counts_are_not_reset(tmp_path: pathlib.Path) -> None:
    (tmp_path / "tally.json").write_text('{"app_mess')
    with pytest.raises(OSError, match="damaged"):
        spool.Spool(tmp_path).open()


@pytest.mark.parametrize(("interval", "deadline", "bits"), [(5, 3600, 11), (60, 50, 1), (10, 30, 3)])
def test_the_stated_bits_cover_all_moments_of_a_reply(interval: int, deadline: int, bits: int) -> None:
    release = Release(reply_interval_seconds=interval, reply_deadline_seconds=deadline)
    moments = {
        waiting.find_next_tick(3.5, 3.5 + quarter / 4, interval) for quarter in range(4 * deadline + 1)
    }
    assert release_words.signal_bits(release) == bits
    assert 2 ** (bits - 1) < 2 * len(moments) <= 2**bits


def test_the_description_counts_arrays_and_metrics() -> None:
    release = Release(arrays=("weights", "bias"), maximum_array_bytes="248", maximum_replies=40)
    assert "Up to 280 bytes per round can carry data, and 9,952" in " ".join(release_words.describe(release))


def test_pods_that_keep_changing_are_rarely_reported() -> None:
    pace = concealment.Pace()
    assert sum(pace.take(second) for second in range(3601)) == 16 + 6
