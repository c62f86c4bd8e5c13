"""A new project's client runs on the library of 0.13.0, with the answers and the model of today's hub."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

import hanse
from federation.analytics.training import schema_inference, summaries, validation
from federation.analytics.training.findings import Disagreement
from federation.analytics.training.schema import Sample, Schema
from hanse.simulation.local import scenario
from tests.fakes import earlier_releases

pytestmark = [pytest.mark.process, pytest.mark.slow]

CLIENT = """
import json, pathlib, sys
checkout, project, config, columns = sys.argv[1:]
sys.path[:0] = [checkout, f"{project}/app"]
import numpy as np
from flwr.app import ConfigRecord, Context, Message, RecordDict
from federation.flower import host
from federation.system.version import VERSION
from federation.tables import records
from tabular import client_app, model, serve
host.prepare_process(1, 1, home=pathlib.Path(project))
arrays = records.of({**model.new(2, 2, {}), "columns": np.frombuffer(columns.encode(), np.uint8)})
wishes = ConfigRecord({"asks": True, "wants-sums": True, "wants-model": True, "server-round": 1})
result = {"version": VERSION, "serves": list(serve.load(arrays).inputs)}
for edge in ("edge-1", "edge-2"):
    context = Context(1, 1, {"data": f"{project}/edges/{edge}/data"}, RecordDict(), json.loads(config))
    result[edge] = client_app.app(Message(RecordDict(), 1, "query"), context).content["summary"]["json"]
    try:
        reply = client_app.app(Message(RecordDict({"arrays": arrays, "config": wishes}), 1, "train"), context)
        result["columns"] = reply.content["arrays"]["columns"].numpy().tobytes().decode()
    except ValueError as error:
        result["refusal"] = str(error)
print(json.dumps(result))
"""


@pytest.mark.promise("A new table project trains at an edge on 0.13.0")
def test_an_older_edge_reads_none_as_unset_and_refuses_only_its_limits(tmp_path: Path) -> None:
    checkout = earlier_releases.checkout(earlier_releases.COMMITS["0.13.0"], tmp_path)
    (tmp_path / "t.csv").write_text("\n".join(["crp,ill", *(f"{row}.5,{row % 2}" for row in range(200))]))
    project = hanse.new(tmp_path / "t", partition=tmp_path / "t.csv", edges=2, person="none", time="none")
    with (project / "edges/edge-2/data/data.csv").open("a") as file:
        file.write(">300,1\n")
    config = scenario.configuration(scenario.read(project))["runConfig"]
    settings = validation.read_answers(config, {})
    schema = Schema(label="ill", classes=["0", "1"], numbers={"crp": (100, 58)}, censored="stop")
    schema.sample = Sample(scales={"crp": [(5, 1)]})
    columns = schema.with_split(settings).to_json()

    command = [sys.executable, "-c", CLIENT, checkout, project, json.dumps(config), columns]
    result = json.loads(subprocess.check_output(command, cwd=tmp_path).splitlines()[-1])

    assert (result["version"], result["serves"], result["columns"]) == ("0.13.0", ["crp"], columns)
    assert result["refusal"].startswith("crp has cells such as >300")
    by_edge = {edge: summaries.JSON.validate_json(result[edge]) for edge in ("edge-1", "edge-2")}
    with pytest.raises(Disagreement, match="crp has cells that are not numbers at edge-2"):
        schema_inference.infer(by_edge, settings, has_older_edge=True)
    del by_edge["edge-2"]
    assert schema_inference.infer(by_edge, settings, has_older_edge=True).schema.inputs == ["crp"]
