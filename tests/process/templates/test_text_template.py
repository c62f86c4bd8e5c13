"""From a CSV file of texts to a directory that `pipeline` loads, with tiny models that the tests build."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import urllib.request
from pathlib import Path
from typing import Any

import pytest

import hanse
from hanse.projects.scaffolding import text_template
from tests.fakes import handouts
from tests.process import running
from tests.process.cli.handout_steps import simulate, type_command
from tests.process.templates.pipelines import QUESTION, ask_pipeline

pytestmark = [pytest.mark.process, pytest.mark.torch, pytest.mark.full, pytest.mark.timeout(1800)]

PRINTS_ITS_MODEL = """
import os

plain_train = train


def train(network, *arguments):
    print("trains", os.getpid(), id(network), flush=True)
    return plain_train(network, *arguments)
"""


def create(place: Path, kind: str, texts_at_d: int = 0, **columns: str) -> Path:
    """Return a project with the sites a, b and c. Its base model is a local folder, in bfloat16."""
    import tokenizers
    import torch
    import transformers

    rows = [f"{row},{site}" for site in "abc" for row in text_template.example_table(site).splitlines()[1:]]
    rows.append(f"{'The lamp is broken. ' * 20},repair,a")
    rows += [f"{row},d" for row in text_template.example_table("d").splitlines()[1 : 1 + texts_at_d]]
    (place / "mail.csv").write_text("\n".join(["text,team,site", *rows]))
    words = tokenizers.Tokenizer(tokenizers.models.WordLevel(unk_token="<unknown>"))
    words.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    words.train_from_iterator(
        rows, tokenizers.trainers.WordLevelTrainer(special_tokens=["<end>", "<unknown>"])
    )
    transformers.PreTrainedTokenizerFast(tokenizer_object=words, eos_token="<end>").save_pretrained(
        place / "base"
    )
    sizes = {"hidden_size": 32, "num_hidden_layers": 1, "num_attention_heads": 2, "intermediate_size": 32}
    tokens = {"vocab_size": words.get_vocab_size(), "max_position_embeddings": 32, "eos_token_id": 0}
    torch.manual_seed(0)
    loader = transformers.AutoModelForCausalLM if "answer" in columns else transformers.AutoModel
    base = loader.from_config(
        transformers.AutoConfig.for_model(kind, **sizes, **tokens, initializer_range=0.2)
    )
    base.bfloat16().save_pretrained(place / "base")
    project = hanse.new(
        place / "mail", partition=place / "mail.csv", by="site", text="text", base=place / "base", **columns
    )
    type_command(place, "app", "lock", project / "app")
    return project


def configure(project: Path, **settings: object) -> None:
    file = project / "training.yaml"
    lines = "".join(f"\n      {key.replace('_', '-')}: {value}" for key, value in settings.items())
    file.write_text(re.sub(r"\n +tune: .*", lines, file.read_text()))


def ask_server(results: Path) -> dict[str, Any]:
    command = [sys.executable, "-m", "hanse.cli.main", "serve", results, "--port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            url = next(filter(None, (re.search(r"http://\S+/infer", line) for line in server.stdout)))[0]
            with urllib.request.urlopen(url, json.dumps([{"text": QUESTION}]).encode()) as answer:
                return json.load(answer)[0]
        finally:
            server.terminate()


@pytest.mark.promise("From a table of texts, three commands give a directory that `pipeline` loads")
def test_a_classifier_answers_alike_in_pipeline_and_server_and_trains_under_masks(tmp_path: Path) -> None:
    project = create(tmp_path, "bert", label="team")
    configure(project, lora_alpha=32, learning_rate=0.008, batch_size=3, local_epochs=2)
    card = simulate(tmp_path, project, "--keep", "first")
    assert card["kept_metrics"]["Evaluate"]["metrics"]["accuracy"] > 0.6, "guessing gives a third"
    assert "1 of 61 texts at a were cut to 32 tokens" in card["data_use"]["warnings"][0]
    weights = Path(card["results"]).glob("*.safetensors")
    assert len({file.stat().st_mode for file in weights}) == 1, "whoever can read the model can read its base"
    loaded, served = ask_pipeline("text-classification", card["results"]), ask_server(card["results"])
    assert loaded["label"] == served["class"]
    assert loaded["score"] == pytest.approx(served["probability"], abs=0.03)  # bfloat16 against float32
    long, cut = (
        ask_pipeline("text-classification", card["results"], "lamp " * 32 + end, truncation=True)
        for end in ("was charged twice", "")
    )
    assert long == cut, "as in the training, only the first 32 tokens count"
    type_command(tmp_path, "report", card["results"], "--no-alone")
    assert "The model predicts team (one of " in (card["results"] / "report.html").read_text()

    type_command(tmp_path, "handout", project, "--purpose", "Mail", "--run", card["results"], "--masks")
    masked = simulate(tmp_path, handouts.accept(project))
    assert masked["protection"]["masks"]
    before, after = (each["kept_metrics"]["Evaluate"]["metrics"]["accuracy"] for each in (card, masked))
    assert after == pytest.approx(before, abs=0.15)


def test_a_whole_language_model_resumes_exactly_and_has_a_report(tmp_path: Path) -> None:
    project = create(tmp_path, "llama", texts_at_d=6, answer="team")
    configure(project, tune="all", learning_rate=0.01)
    card = simulate(tmp_path, project, "--keep", "first")
    assert any("At d, no text is held out" in warning for warning in card["data_use"]["warnings"])
    answer = ask_pipeline("text-generation", card["results"], return_full_text=False, max_new_tokens=3)
    assert answer["generated_text"].strip() == ask_server(card["results"])["answer"] == "billing"

    drilled = running.simulate(
        tmp_path, project, "--pool", "--drill", "aggregator@3", module="hanse.cli.main"
    )
    assert drilled.report["model"]["sha256"] == card["sha256"], drilled.diagnostics()
    type_command(tmp_path, "report", card["results"], "--no-alone")
    assert "can repeat its training texts" in (card["results"] / "report.html").read_text()


def test_edges_that_take_turns_share_one_base_model_and_give_the_same_bytes(tmp_path: Path) -> None:
    project = create(tmp_path, "bert", label="team")
    with (project / "app/text/model.py").open("a") as file:
        file.write(PRINTS_ITS_MODEL)
    cards, models = {}, {}
    for way in ("--pool", "--no-pool"):
        (place := tmp_path / way.strip("-")).mkdir()
        arguments = (project, way, "--set", "num-server-rounds=2")
        run = running.simulate(place, *arguments, module="tests.process.one_core")
        assert run.process.returncode == 0 and "leave the pool" not in run.stderr, run.diagnostics()
        logs = Path(run.report["results"], "logs").glob("*.client.log")
        models[way] = {name for log in logs for name in re.findall(r"trains \d+ \d+", log.read_text())}
        cards[way] = run.report["model"]["sha256"]
    assert cards["--pool"] == cards["--no-pool"]
    assert (len(models["--pool"]), len(models["--no-pool"])) == (1, 3)
