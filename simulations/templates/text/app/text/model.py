"""Builds the model, trains it and measures it. With LoRA, only the adapter and a classifier's head change."""

import math
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
import peft
import torch
import transformers

from federation.apps.errors import NoResult
from federation.tables.cells import Floats

from . import determinism, tokens
from .options import Options

DEVICE = torch.device("cuda" if torch.cuda.is_available() else "cpu")
# An older GPU, such as a T4, only emulates bfloat16, which is slower than float32.
HAS_BFLOAT16 = DEVICE.type == "cuda" and torch.cuda.is_bf16_supported(including_emulation=False)
LARGEST_GRADIENT_NORM = 1.0  # as in transformers' Trainer
HEAD_FACTOR = 10  # a classifier's head is new, so it learns faster than the pretrained layers
STEPS_BETWEEN_LINES = 100  # of the log

transformers.logging.set_verbosity_error()  # it would report each new head as missing
transformers.logging.disable_progress_bar()


def _locate(base_model: str) -> str:
    """Return a name of Hugging Face, or the app's folder. A model server has another working directory."""
    folder = Path(__file__).parents[1] / base_model
    return str(folder) if folder.is_dir() and folder.resolve() != Path(base_model).resolve() else base_model


@cache
def load_tokenizer(base_model: str) -> Any:
    try:
        tokenizer = transformers.AutoTokenizer.from_pretrained(_locate(base_model))
        configuration = transformers.AutoConfig.from_pretrained(_locate(base_model))
    except OSError as error:
        raise NoResult(
            f"the base model {base_model} cannot be loaded; list it under models in pyproject.toml, or its "
            "folder under files"
        ) from error
    if tokenizer.pad_token is None:  # language models have none
        tokenizer.pad_token = tokenizer.eos_token
    positions = getattr(configuration, "max_position_embeddings", tokenizer.model_max_length)
    tokenizer.model_max_length = min(tokenizer.model_max_length, positions)
    return tokenizer


@cache
def build(options: Options, *, is_for_hub: bool = False) -> Any:
    """Return the base model with a new head and adapter. The seed makes them the same everywhere."""
    tokenizer = load_tokenizer(options.base_model)
    torch.manual_seed(options.seed)
    # Frozen weights may stay as they are stored. But bfloat16 is slow on most processors.
    keeps_type = options.uses_lora and (HAS_BFLOAT16 or is_for_hub)
    arguments = {"dtype": "auto" if keeps_type else torch.float32, "output_loading_info": True}
    if options.classes:
        network, loaded = transformers.AutoModelForSequenceClassification.from_pretrained(
            _locate(options.base_model),
            id2label=dict(enumerate(options.classes)),
            label2id={name: place for place, name in enumerate(options.classes)},
            problem_type="single_label_classification",
            pad_token_id=tokenizer.pad_token_id,
            ignore_mismatched_sizes=True,  # the base model may have a head for other classes
            **arguments,
        )
    elif tokenizer.eos_token_id is None or not _is_causal(options.base_model):
        raise NoResult(f"{options.base_model} is no causal language model; choose one that generates text")
    else:
        network, loaded = transformers.AutoModelForCausalLM.from_pretrained(
            _locate(options.base_model), **arguments
        )
    if options.uses_lora:
        adapter = peft.LoraConfig(
            task_type=peft.TaskType.SEQ_CLS if options.classes else peft.TaskType.CAUSAL_LM,
            r=options.rank,
            lora_alpha=options.lora_alpha,
            target_modules="all-linear",
            # A layer that the base model lacks has random weights, so it is trained as a whole.
            modules_to_save=sorted({_name_layer(key) for key in loaded["missing_keys"]}) or None,
        )
        network = peft.get_peft_model(network, adapter)
    for parameter in _list_trained(network):
        parameter.data = parameter.data.float()
    return network if is_for_hub else network.to(DEVICE)


def _is_causal(base_model: str) -> bool:
    """The architecture decides, because Gemma's tokenizer has a mask token too.

    transformers can also run BERT or half of BART as a decoder, but their weights were not trained for it.
    """
    configuration = transformers.AutoConfig.from_pretrained(_locate(base_model))
    kind = type(configuration)
    if kind not in transformers.MODEL_FOR_CAUSAL_LM_MAPPING or configuration.is_encoder_decoder:
        return False
    return kind not in transformers.MODEL_FOR_MASKED_LM_MAPPING or getattr(configuration, "is_decoder", False)


def _name_layer(key: str) -> str:
    """`bert.pooler.dense.weight` is in `bert.pooler.dense`. peft trains all that is below `classifier`."""
    return "classifier" if key.startswith("classifier.") else key.rpartition(".")[0]


def _list_trained(network: Any) -> list[torch.Tensor]:
    return [parameter for parameter in network.parameters() if parameter.requires_grad]


def make_optimizer(network: Any, options: Options) -> Any:
    groups: dict[float, list[torch.Tensor]] = {}
    for name, parameter in network.named_parameters():
        if parameter.requires_grad:
            is_of_head = "classifier." in name or "score." in name
            groups.setdefault(options.learning_rate * (HEAD_FACTOR if is_of_head else 1), []).append(
                parameter
            )
    return torch.optim.AdamW(
        [{"params": group, "lr": rate} for rate, group in groups.items()], weight_decay=0
    )


@determinism.required()
def train(network: Any, examples: Sequence[tokens.Example], options: Options, server_round: int) -> float:
    """Train in place, and return the mean loss. The learning rate falls to 0 over all rounds."""
    torch.manual_seed(options.seed + server_round)  # for the order and for dropout, so that a resume is exact
    steps, losses = options.epochs * math.ceil(len(examples) / options.batch_size), list[float]()
    optimizer = make_optimizer(network, options)
    steps_before, all_steps = (server_round - 1) * steps, max(options.rounds, server_round) * steps
    schedule = torch.optim.lr_scheduler.LambdaLR(
        optimizer, lambda step: 1 - (steps_before + step) / all_steps
    )
    network.train()
    for _ in range(options.epochs):
        shuffled = [examples[place] for place in torch.randperm(len(examples)).tolist()]
        for batch in _make_batches(shuffled, options):
            losses.append(determinism.attempt(_compute_gradients, network, batch))
            torch.nn.utils.clip_grad_norm_(_list_trained(network), LARGEST_GRADIENT_NORM)
            optimizer.step()
            schedule.step()
            if len(losses) % STEPS_BETWEEN_LINES == 0:
                print(f"round {server_round}: {len(losses) / steps:.0%} of the steps", flush=True)
    return float(np.mean(losses))


def _compute_gradients(network: Any, batch: dict[str, torch.Tensor]) -> float:
    """Return the loss."""
    network.zero_grad()
    loss = _run(network, batch).loss
    loss.backward()
    return float(loss.item())


@torch.no_grad()
def classify(network: Any, examples: Sequence[tokens.Example], options: Options) -> Floats:
    """Return examples x classes of probabilities."""
    network.eval()
    logits = [_run(network, batch).logits.float().cpu() for batch in _make_batches(examples, options)]
    return torch.cat([torch.empty(0, len(options.classes)), *logits]).softmax(dim=1).numpy()


@torch.no_grad()
def measure_answers(network: Any, examples: Sequence[tokens.Example], options: Options) -> tuple[float, int]:
    """Return the mean loss of the answers' tokens, and their number."""
    network.eval()
    total, count = 0.0, 0
    by_length = sorted(examples, key=lambda example: len(example.tokens))  # for less padding
    for batch in _make_batches(by_length, options):
        counted = int((batch["labels"] != tokens.NO_LOSS).sum())
        total, count = total + _run(network, batch).loss.item() * counted, count + counted
    return total / max(count, 1), count


@torch.no_grad()
def answer(network: Any, text: str, options: Options) -> str:
    """Return the most likely answer, token by token."""
    network.eval()
    tokenizer = load_tokenizer(options.base_model)
    limit = tokens.count_tokens(tokenizer, options)
    prompt = torch.tensor([tokens.to_prompt(tokenizer, text, limit - 1)[0]], device=DEVICE)
    room = max(min(limit, tokenizer.model_max_length - prompt.shape[1]), 1)
    generated = network.generate(
        input_ids=prompt,
        attention_mask=torch.ones_like(prompt),
        max_new_tokens=room,
        do_sample=False,
        eos_token_id=tokenizer.eos_token_id,
        pad_token_id=tokenizer.pad_token_id,
    )
    return tokenizer.decode(generated[0, prompt.shape[1] :], skip_special_tokens=True)


def _make_batches(examples: Sequence[tokens.Example], options: Options) -> Iterator[dict[str, torch.Tensor]]:
    padding = load_tokenizer(options.base_model).pad_token_id
    for start in range(0, len(examples), options.batch_size):
        yield tokens.to_batch(examples[start : start + options.batch_size], padding, DEVICE)


def _run(network: Any, batch: dict[str, torch.Tensor]) -> Any:
    with torch.autocast(DEVICE.type, torch.bfloat16, enabled=HAS_BFLOAT16):
        return network(**batch)
