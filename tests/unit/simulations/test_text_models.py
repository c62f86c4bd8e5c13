"""The template `text` knows a language model by its architecture."""

from __future__ import annotations

import importlib
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from federation.apps import config
from federation.apps.errors import NoResult
from hanse.projects.scaffolding import templates

pytestmark = pytest.mark.torch
tokenizers, transformers = map(pytest.importorskip, ("tokenizers", "transformers"))

APP = templates.Template.TEXT.directories[0] / "app"
SIZES = {"vocab_size": 4, "hidden_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[], Any]]:
    """Yield a function that builds a language model from `tmp_path`. Its tokenizer has a mask, as Gemma's."""
    words = tokenizers.Tokenizer(tokenizers.models.WordLevel({"<eos>": 0, "<mask>": 1, "a": 2}, "a"))
    special = {"eos_token": "<eos>", "mask_token": "<mask>"}
    transformers.PreTrainedTokenizerFast(tokenizer_object=words, **special).save_pretrained(tmp_path)
    monkeypatch.syspath_prepend(APP)
    model, options = (importlib.import_module(f"text.{name}") for name in ("model", "options"))
    run_config = config.load(APP).defaults | {"answer": "reply", "base-model": str(tmp_path)}
    yield lambda: model.build(options.Options.parse(run_config))
    for name in [name for name in sys.modules if name.partition(".")[0] == "text"]:
        del sys.modules[name]


def test_gemma_is_a_language_model(tmp_path: Path, build: Callable[[], Any]) -> None:
    sizes = SIZES | {"num_key_value_heads": 1, "intermediate_size": 16, "head_dim": 8}
    transformers.GemmaForCausalLM(transformers.GemmaConfig(**sizes)).save_pretrained(tmp_path)
    assert build().can_generate()


@pytest.mark.parametrize("kind", ["bert", "roberta", "distilbert", "bart", "t5"])
def test_an_encoder_is_none(tmp_path: Path, build: Callable[[], Any], kind: str) -> None:
    transformers.AutoConfig.for_model(kind).save_pretrained(tmp_path)
    with pytest.raises(NoResult, match="no causal language model"):
        build()
