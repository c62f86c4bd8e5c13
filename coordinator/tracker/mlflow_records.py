"""Converts a training's records to those of MLflow: metrics, parameters, tags and a model's folder. Pure.

Metrics have names such as `evaluate/accuracy` and `clusters/zurich/evaluate/accuracy`, and the round as step.
A partial figure has a second metric, such as `evaluate/accuracy-coverage`, with its share of the members.
"""

from __future__ import annotations

import datetime as dt
import json
import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

import yaml

from coordinator.tracker import model_loader
from federation.api import sentences
from federation.apps import lock as locks
from federation.models import figure_coverage, round_history
from federation.models.cards import Card

RUN_TAG: Final = "hanse.run"
"""The tag with the training's uid, by which its run is found again."""
ROUNDS_TAG: Final = "hanse.rounds"
"""The tag with the number of the last round whose metrics are complete."""
MODEL_TAG: Final = "hanse.model"
"""The tag with the SHA-256 of the model that was uploaded."""
USER_TAGS: Final = "hanse.tags"
"""The tag with the tags of a simulation, separated by commas."""

MODEL_DIRECTORY: Final = "model"
"""The folder of the model below the run's files."""
_CODE_DIRECTORY: Final = "code"

MAXIMUM_NAME_CHARACTERS: Final = 250
MAXIMUM_VALUE_CHARACTERS: Final = 5000
"""Older servers reject longer tags, newer ones cut parameters at 6,000 characters."""

_ENVIRONMENT: Final = "python_env.yaml"
_CONDA_ENVIRONMENT: Final = "conda.yaml"
_REQUIREMENT: Final = re.compile(r"\w(?!.* -)[^@/\\\r\n]*")
_HANSE: Final = re.compile(r"hanse(?![\w.-])", re.IGNORECASE)
"""No package index has Hanse, so anybody could publish a package with this name."""
_MLFLOW: Final = "mlflow>=2.19"
"""The first version with columns of the type `any`."""
_PHASES: Final = {"ServerEvaluate": "server-evaluate"}
_FORBIDDEN: Final = re.compile(r"[^A-Za-z0-9_\-. :/]")

_TYPES: Final = {
    "BOOL": "bool", "UINT8": "uint8", "UINT16": "uint16", "UINT32": "uint32", "UINT64": "uint64",
    "INT8": "int8", "INT16": "int16", "INT32": "int32", "INT64": "int64",
    "FP16": "float16", "FP32": "float32", "FP64": "float64", "BYTES": "str", "FILE": "bytes",
}  # fmt: skip
"""The data types of an app's signature, with numpy's names, which MLflow uses."""

_COLUMN_TYPES: Final = {
    "bool": "boolean", "str": "string", "float16": "float", "float32": "float", "float64": "double",
    "bytes": "binary",
}  # fmt: skip
"""MLflow's types of columns. Whole numbers are `long`."""


class SignatureInvalid(ValueError):
    """The signature in an app's pyproject.toml is invalid. The text is one sentence with the next step."""


def name_of(text: str) -> str:
    """Return a text as MLflow accepts it for a name. Other characters become `_`."""
    cleaned = _FORBIDDEN.sub("_", text)
    parts = [part for part in cleaned.split("/") if part.strip(".")]
    return "/".join(parts)[:MAXIMUM_NAME_CHARACTERS].strip("/") or "_"


def values_of(record: round_history.Round) -> dict[str, float]:
    """Return the numbers of a round by name, overall and for each cluster."""
    by_key: dict[str, float] = {}
    received = sent = 0
    for phase_name, phase in record.phases.items():
        prefix = _PHASES.get(phase_name, phase_name.lower())
        by_key |= {f"{prefix}/{name}": value for name, value in phase.metrics.items()}
        by_key |= {
            f"{prefix}/{name}-coverage": phase.coverage.count(name) / phase.coverage.members
            for name in phase.metrics
            if phase.coverage.describe(name)
        }
        for cluster, reply in phase.clusters.items():
            cluster_prefix = f"clusters/{cluster}/{prefix}"
            figures = {"examples": reply.examples, "seconds": reply.seconds, "drift": reply.drift}
            values = {name: float(value) for name, value in figures.items() if value is not None}
            by_key |= {
                f"{cluster_prefix}/{name}": value for name, value in (values | dict(reply.metrics)).items()
            }
            received, sent = received + reply.bytes_received, sent + reply.bytes_sent
    if record.seconds is not None:
        by_key["round/seconds"] = record.seconds
    if received or sent:
        by_key |= {"round/bytes_received": received, "round/bytes_sent": sent}
    return by_key


def metrics(record: round_history.Round, default_time: float) -> list[dict[str, Any]]:
    """Return the metrics of a round.

    default_time: Unix seconds, for a round without a time. Sending the same values again changes nothing.
    """
    moment = int(
        ((record.started_at + (record.seconds or 0.0)) if record.started_at else default_time) * 1000
    )
    return [
        {"key": name_of(name), "value": float(value), "timestamp": moment, "step": record.round}
        for name, value in values_of(record).items()
    ]


def settings(configuration: Mapping[str, Any], model_settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings of a run from its record (coordinator/models/run_record.py) and spec.model."""
    values = {f"spec.{name}": value for name, value in model_settings.items()}
    values |= configuration.get("runConfig") or {}
    if strategy := configuration.get("strategy"):
        values |= {"strategy": strategy["name"], "strategy.rounds": strategy["rounds"]}
        values |= {f"strategy.{name}": value for name, value in strategy.get("parameters", {}).items()}
    return values


def parameters(values: Mapping[str, Any]) -> dict[str, str]:
    return {name_of(name): _text(value) for name, value in values.items()}


def note_tags(name: str, note: str, user_tags: Sequence[str]) -> dict[str, str]:
    """Return the tags for a run's name, note and tags. Empty ones are omitted, so MLflow keeps its own."""
    values = {"mlflow.runName": name, "mlflow.note.content": note, USER_TAGS: ", ".join(user_tags)}
    return {key: _text(value) for key, value in values.items() if value}


def has_predictor(project: Mapping[str, Any]) -> bool:
    return isinstance(_entry(project, "tool", "hanse", "predictor"), str)


def dependencies(project: Mapping[str, Any]) -> tuple[list[str], list[str]]:
    """Return the app's dependencies that MLflow may install, and the names of the others.

    Only packages from an index are installable. pip would also accept an option or a URL in such a line,
    which could install anything or contain a password.
    """
    declared = _entry(project, "project", "dependencies")
    installable, left_out = [], []
    for line in (str(item).strip() for item in (declared if isinstance(declared, list) else ())):
        if _REQUIREMENT.fullmatch(line) and not _HANSE.match(line):
            installable.append(line)
        else:
            left_out.append(re.split(r"[^\w.-]", line)[0][:60])  # a URL may have a password
    return installable, left_out


def locked_versions(lock: locks.Lock | None) -> list[str]:
    """Return a requirement for each package of a lock. A build such as `+cpu` is on no public index."""
    if lock is None:
        return []
    return [
        f"{package.name}=={package.version.partition('+')[0]}"
        + ("" if package.machines == lock.machines else f"; platform_machine == '{package.machines[0]}'")
        for package in lock.packages
    ]


def pyfunc_files(
    project: Mapping[str, Any],
    configuration: Mapping[str, Any],
    loader: model_loader.Loader,
    lock: locks.Lock | None = None,
) -> dict[str, bytes]:
    """Return the files with which MLflow builds an environment and loads the model in it, by path."""
    versions = configuration.get("versions") or {}
    requirements = [_MLFLOW, *loader.requirements, *dependencies(project)[0], *locked_versions(lock)]
    python = {
        "python": versions.get("python", "3.11"),
        "build_dependencies": ["pip"],
        "dependencies": ["-r requirements.txt"],
    }
    # MLflow reads this file for conda, and also when it builds an image with virtualenv.
    conda = {
        "name": "mlflow-env",
        "channels": ["conda-forge"],
        "dependencies": [f"python={python['python']}", "pip", {"pip": requirements}],
    }
    return {
        _CONDA_ENVIRONMENT: yaml.safe_dump(conda).encode(),
        "requirements.txt": "".join(f"{line}\n" for line in requirements).encode(),
        _ENVIRONMENT: yaml.safe_dump(python).encode(),
        **{f"{_CODE_DIRECTORY}/{path}": source for path, source in loader.files.items()},
    }


def _entry(table: Any, *keys: str) -> Any:
    for key in keys:
        table = table.get(key) if isinstance(table, Mapping) else None
    return table


def tags(configuration: Mapping[str, Any]) -> dict[str, str]:
    """Return the tags that say with which software a training ran."""
    values = {"hanse.app": configuration.get("appDigest")}
    values |= {f"hanse.image.{part}": image for part, image in (configuration.get("images") or {}).items()}
    values |= {
        f"hanse.version.{name}": version for name, version in (configuration.get("versions") or {}).items()
    }
    return {name_of(name): _text(value) for name, value in values.items() if value}


def signature(project: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the signature that an app declares in its pyproject.toml, in MLflow's format; None without one.

        [tool.hanse.signature]
        inputs = {age = "FP64", image = ["FP32", [-1, 28, 28]]}
        outputs = {risk = "FP64"}

    If each input is one value for a row, the signature has columns. With tensors, MLflow would refuse a list
    of rows, and would turn a data frame into arrays before the model gets it.

    Raises: SignatureInvalid.
    """
    declared = _entry(project, "tool", "hanse", "signature")
    if declared is None:
        return None
    if not isinstance(declared, Mapping) or not declared.get("inputs"):
        raise SignatureInvalid("[tool.hanse.signature] of pyproject.toml has no inputs; add them")
    specs = {key: _tensors(key, declared[key]) for key in ("inputs", "outputs") if declared.get(key)}
    if _are_columns(specs["inputs"]):
        # MLflow decodes a request's base64 only for a column that is declared as binary.
        has_file = any(tensor["tensor-spec"]["dtype"] == "bytes" for tensor in specs["inputs"])
        specs["inputs"] = [_column(tensor, is_any=not has_file) for tensor in specs["inputs"]]
        if "outputs" in specs and _are_columns(specs["outputs"]):
            specs["outputs"] = [_column(tensor, is_any=False) for tensor in specs["outputs"]]
    return {key: json.dumps(spec) for key, spec in specs.items()}


def _tensors(key: str, declared: Any) -> list[dict[str, Any]]:
    if not isinstance(declared, Mapping):
        raise SignatureInvalid(f'[tool.hanse.signature]: write {key} as a table, such as {{age = "FP64"}}')
    return [_tensor(name, about) for name, about in declared.items()]


def _are_columns(tensors: Sequence[Mapping[str, Any]]) -> bool:
    return all(tensor["tensor-spec"]["shape"] == [-1] for tensor in tensors)


def _column(tensor: Mapping[str, Any], *, is_any: bool) -> dict[str, Any]:
    """Return a column of the signature.

    Unless a model takes a file, all its inputs have the type `any`, and the loader converts them, because
    MLflow refuses the integer 63 for a `double`. It must be all or none: if only some columns are `any`,
    MLflow before 3.17 pairs values from different rows of a sorted data frame.
    """
    column_type = "any" if is_any else _COLUMN_TYPES.get(tensor["tensor-spec"]["dtype"], "long")
    return {"name": tensor["name"], "type": column_type, "required": True}


def ml_model(
    run_id: str,
    card: Card,
    files: Sequence[str],
    declared: Mapping[str, Any] | None,
    at: float,
    *,
    loader: model_loader.Loader | None = None,
) -> bytes:
    """Return the file `MLmodel`, which describes the folder of a model.

    at: Unix seconds. loader: for a model that has a predictor.
    """
    created = dt.datetime.fromtimestamp(at, dt.UTC).strftime("%Y-%m-%d %H:%M:%S.%f")
    document: dict[str, Any] = {
        "artifact_path": MODEL_DIRECTORY,
        "flavors": {"safetensors": {"data": "model.safetensors", "files": list(files)}},
        "metadata": {
            "training": card.get("training"),
            "round": card.get("round"),
            "sha256": card.get("sha256"),
        },
        "model_uuid": str(card.get("sha256", ""))[:32],
        "run_id": run_id,
        "utc_time_created": created,
    }
    if loader is not None:
        document["flavors"]["python_function"] = {
            "loader_module": loader.module,
            "code": _CODE_DIRECTORY,
            "env": {"conda": _CONDA_ENVIRONMENT, "virtualenv": _ENVIRONMENT},
            "python_version": _entry(card, "configuration", "versions", "python") or "3.11",
        }
    if declared:
        document["signature"] = {"params": None, **declared}
    return yaml.safe_dump(document, sort_keys=True).encode()


def read_me(card: Card) -> bytes:
    """Return the model's card as Markdown, which MLflow shows."""
    examples: Mapping[str, int] = card.get("examples") or {}
    entries = [entry for entry in card.get("metrics") or () if entry.get("values")]
    of_model = [entry for entry in entries if entry.get("round") == card.get("round")]
    lines = [
        f"# {card.get('training', 'model')}, round {card.get('round', '?')}",
        "",
        f"- dataset: {card.get('dataset', '')}",
        f"- clusters: {', '.join(f'{name} ({count} examples)' for name, count in examples.items())}",
        f"- SHA-256: {card.get('sha256', '')}",
    ]
    if _entry(card, "protection", "masks"):
        lines.append("- secure aggregation: the hub could read only the sum of the clusters' updates")
    if noisy := (card.get("protection") or {}).get("noise_at"):
        lines.append(f"- noise for differential privacy: added by {', '.join(noisy)}")
    for entry in of_model or entries[-1:]:
        coverage = figure_coverage.read(entry)
        values = ", ".join(
            f"{name} {sentences.number(None if value is None else float(value))}{coverage.remark(name)}"
            for name, value in entry["values"].items()
        )
        lines.append(f"- metrics of round {entry.get('round')}: {values} ({entry.get('phase')})")
    return ("\n".join([*lines, "", "`card.json` has everything that is known about the model.", ""])).encode()


def _tensor(name: str, about: Any) -> dict[str, Any]:
    match [about, [-1]] if isinstance(about, str) else about:
        case [str(kind), list(shape)] if kind in _TYPES and all(isinstance(size, int) for size in shape):
            return {"name": name, "type": "tensor", "tensor-spec": {"dtype": _TYPES[kind], "shape": shape}}
    raise SignatureInvalid(
        f'[tool.hanse.signature]: {name} is {about!r}; write "FP64" or ["FP32", [-1, 28, 28]]; '
        f"the types are {', '.join(_TYPES)}"
    )


def _text(value: Any) -> str:
    text = value if isinstance(value, str) else json.dumps(value)
    return text[:MAXIMUM_VALUE_CHARACTERS]
