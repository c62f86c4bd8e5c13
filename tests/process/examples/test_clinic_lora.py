"""simulations/clinic-lora: three clinics adapt a language model, and only the adapter travels."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from hanse.apps.packages import locking
from hanse.results import model_cards
from tests.process import running

pytestmark = [pytest.mark.torch, pytest.mark.process]


def test_three_clinics_adapt_a_language_model(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first run on a machine downloads the base model, which has 90 MB. The app itself is offline."""
    pytest.importorskip("peft", reason="run `make test-torch`, which installs it")
    monkeypatch.setenv(locking.AUTOMATIC, "1")
    clinic = shutil.copytree(running.ROOT / "simulations/clinic-lora", tmp_path / "clinic-lora")
    shutil.copytree(running.ROOT / "simulations/templates/text", tmp_path / "templates/text")
    settings = ("--set", "spec.app.runConfig.num-server-rounds=2", "--timeout", "86400", "-o", "json")
    run = running.Run(tmp_path, "simulate", clinic, "--offline", *settings, as_installed=True)
    try:
        assert run.wait() == 0, run.diagnostics()
    finally:
        run.end()
    accuracies = [
        entry["values"]["accuracy"] for entry in run.report["metrics"] if "accuracy" in entry["values"]
    ]
    assert accuracies[-1] > 0.5, "guessing gives a third"
    assert Path(run.report["model"]["path"]).stat().st_size < 2**20
    results = Path(run.report["results"])
    adapter, card = (
        json.loads((results / name).read_text()) for name in ("adapter_config.json", "card.json")
    )
    assert any("lora_A" in name for name in card["arrays"])
    assert card["base_models"] == {adapter["base_model_name_or_path"]: adapter["revision"]}
    assert adapter["revision"] in "".join(model_cards.description("triage", card))
