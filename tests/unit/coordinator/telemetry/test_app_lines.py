"""An app's own lines are told from Hanse's records in one log."""

import io
import json
import logging

import pytest
from flwr.common.logger import log
from flwr.serverapp.strategy import FedAvg

from coordinator.telemetry import app_lines
from federation.telemetry import logs


def record(logger, event):
    return json.dumps(
        {"event": event, "logger": logger, "level": "error", "timestamp": "2026-01-01T00:00:00Z"}
    )


@pytest.mark.parametrize("printed", ["epoch 1 ...", '{"loss": 0.5}', '{"'])
def test_a_print_without_a_line_break_does_not_show_the_next_record_of_hanse(printed):
    assert app_lines.of_app(printed + record("edge_agent.client", "the app failed")) == [printed]


def test_the_apps_record_after_such_a_print_has_its_own_line():
    assert app_lines.of_app("epoch 1" + record("tiny", "no rows")) == ["epoch 1", "ERROR tiny: no rows"]


def test_json_that_the_app_prints_stays_as_it_is():
    printed = 'result: {"event": "end", "scores": {"loss": 0.5}}'
    assert app_lines.of_app(printed) == [printed]


def test_flowers_routine_lines_are_shown_only_on_request():
    stream = io.StringIO()
    logs.configure("aggregator", stream=stream)
    try:
        FedAvg(fraction_evaluate=0.0).summary()
        log(logging.INFO, "the app uses this logger too")
    finally:
        logs.reset()
    lines = stream.getvalue().splitlines()
    warning, of_app = (text for line in lines for text in app_lines.of_app(line))
    assert warning.startswith("WARNING flwr: fraction_evaluate")
    assert of_app == "INFO flwr: the app uses this logger too"
    assert any("Sampling" in text for line in lines for text in app_lines.of_app(line, with_routine=True))
