"""Edges that share a model get the results of edges that each build their own."""

from __future__ import annotations

import copy
import sys
import types
from collections.abc import Iterator
from typing import Any

import pytest

from federation import pretrained, reused_models
from hanse.simulation.pool import library_data

pytestmark = pytest.mark.torch
torch, peft, transformers = map(pytest.importorskip, ("torch", "peft", "transformers"))


@pytest.fixture(autouse=True)
def _new_process() -> Iterator[None]:
    yield
    reused_models.by_name.clear()


def build_normalizer() -> Any:
    """Without a momentum, BatchNorm depends on its integer counter, which does not travel."""
    torch.manual_seed(0)
    return torch.nn.Sequential(torch.nn.Linear(3, 3), torch.nn.BatchNorm1d(3, momentum=None))


def train_carelessly(network: Any, edge: int) -> dict[str, bytes]:
    """Leave gradients, a mode and hooks behind."""
    rows = torch.randn(8, 3, generator=torch.Generator().manual_seed(edge))
    network[0].register_forward_hook(lambda _layer, _inputs, outputs: outputs + rows)
    network[0].weight.register_hook(lambda gradient: gradient + rows[0])
    network(rows).pow(3).sum().backward()
    torch.optim.SGD(network.parameters(), 0.1).step()
    network.eval().requires_grad_(False)
    return {name: array.data for name, array in pretrained.to_arrays(network).items()}


def test_an_edge_trains_a_shared_model_as_it_would_train_a_new_one() -> None:
    arrays = pretrained.to_arrays(build_normalizer())
    for edge in range(3):
        shared = pretrained.share("normalizer", build_normalizer, arrays)
        assert train_carelessly(shared, edge) == train_carelessly(build_normalizer(), edge)
    assert pretrained.share("normalizer", pytest.fail, arrays) is shared
    assert pretrained.share("another", build_normalizer, arrays) is not shared


def test_a_long_text_of_one_edge_does_not_change_the_positions_of_the_next() -> None:
    """Dynamic RoPE keeps the longest length that it has seen in an attribute, and its angles in a buffer."""

    def build() -> Any:
        torch.manual_seed(0)
        configuration = transformers.LlamaConfig(
            vocab_size=9,
            hidden_size=16,
            intermediate_size=16,
            num_hidden_layers=1,
            num_attention_heads=2,
            max_position_embeddings=4,
            rope_parameters={"rope_type": "dynamic", "factor": 4.0, "rope_theta": 10.0},
        )
        adapter = peft.LoraConfig(target_modules="all-linear")
        return peft.get_peft_model(transformers.LlamaForCausalLM(configuration), adapter)

    def read(network: Any, length: int) -> Any:
        return network(input_ids=torch.arange(length)[None] % 9).logits

    unreset, arrays = build(), pretrained.to_arrays(build())
    read(unreset, 40)
    assert not read(unreset, 8).equal(read(build(), 8))

    read(pretrained.share("llama", build, arrays), 40)

    assert read(pretrained.share("llama", build, arrays), 8).equal(read(build(), 8))


def test_a_parameter_that_nothing_overwrites_is_refused_until_it_is_frozen() -> None:
    with pytest.raises(ValueError, match=r"parameter 0\.weight is neither frozen.*freeze"):
        pretrained.share("trainable", build_normalizer)
    for _ in range(2):
        frozen = pretrained.share("frozen", lambda: build_normalizer().requires_grad_(False))
    assert frozen[0].weight.equal(build_normalizer()[0].weight)


@pytest.mark.parametrize("change", [lambda layer: layer.weight.data.add_(1e-7), lambda layer: layer.double()])
def test_a_frozen_model_that_an_edge_has_changed_is_refused(change: Any) -> None:
    change(pretrained.share("frozen", lambda: build_normalizer().requires_grad_(False))[0])
    with pytest.raises(ValueError, match=r"parameter 0\.weight has changed"):
        pretrained.share("frozen", pytest.fail)


def build_adapter() -> Any:
    torch.manual_seed(0)
    sizes = {"hidden_size": 16, "intermediate_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}
    base = transformers.LlamaForCausalLM(transformers.LlamaConfig(vocab_size=9, **sizes)).bfloat16()
    return peft.get_peft_model(base, peft.LoraConfig(target_modules="all-linear", init_lora_weights=False))


def test_an_adapter_may_be_merged_only_into_a_copy() -> None:
    arrays = pretrained.to_arrays(build_adapter())
    copy.deepcopy(pretrained.share("llama", build_adapter, arrays)).merge_adapter()
    pretrained.share("llama", build_adapter, arrays).merge_adapter()
    with pytest.raises(ValueError, match="merge an adapter only into a copy"):
        pretrained.share("llama", build_adapter, arrays)


def test_a_conversion_is_refused_although_the_arrays_overwrite_everything() -> None:
    arrays = pretrained.to_arrays(build_normalizer())
    pretrained.share("normalizer", build_normalizer, arrays).bfloat16()
    with pytest.raises(ValueError, match="convert or move the model while it is built"):
        pretrained.share("normalizer", build_normalizer, arrays)


def test_an_edges_settings_do_not_reach_the_next() -> None:
    arrays = pretrained.to_arrays(new := build_adapter())
    shared = pretrained.share("llama", build_adapter, arrays)
    shared.config.id2label[0], shared.generation_config.max_new_tokens = "a rare diagnosis", 3
    shared.peft_config["default"].lora_alpha = 1

    shared = pretrained.share("llama", build_adapter, arrays)

    assert shared.config.to_dict() == new.config.to_dict()
    assert (shared.generation_config, shared.peft_config) == (new.generation_config, new.peft_config)


def test_the_hooks_of_the_build_stay_and_a_model_that_was_first_evaluated_trains() -> None:
    def build() -> Any:
        layer = torch.nn.Linear(2, 1)
        layer.weight.register_hook(torch.zeros_like)
        return layer

    arrays = pretrained.to_arrays(build())
    with torch.inference_mode():
        pretrained.share("masked", build, arrays)
    layer = pretrained.share("masked", build, arrays)
    layer(torch.ones(2)).backward()
    assert (layer.weight.grad.tolist(), layer.bias.grad.tolist()) == ([[0, 0]], [1])


@pytest.mark.parametrize(
    ("addition", "is_found"),
    [
        ("pass", False),
        ("inner.append(Layer())", True),
        ("inner[0].register_forward_hook(lambda *_: None)", True),
    ],
)
def test_the_pool_finds_an_apps_code_in_a_shared_model(
    monkeypatch: pytest.MonkeyPatch, addition: str, is_found: bool
) -> None:
    watcher, app = library_data.LibraryData(), types.ModuleType("own_app")
    monkeypatch.setitem(sys.modules, "own_app", app)
    inner = network = build_normalizer().requires_grad_(False)
    for _ in range(library_data.DEPTH):
        network = torch.nn.Sequential(network)
    vars(app).update(torch=torch, inner=inner)
    exec(f"class Layer(torch.nn.Module): pass\n{addition}", vars(app))
    pretrained.share("deep", lambda: network)

    assert ("pretrained.share" in watcher.find("train", "own_app".__eq__)) is is_found
