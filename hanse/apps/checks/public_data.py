"""Notices that an app loads a dataset from Hugging Face which it does not declare. No edge can fetch one."""

from __future__ import annotations

import ast
import contextlib
import json
from collections.abc import Iterator, Mapping
from pathlib import Path

from federation.api import sentences
from federation.apps import bundle, config, errors
from federation.apps import lock as locks
from hanse.apps.checks import partition_keys
from hanse.apps.packages import needs

COMPUTED = "ORG/NAME"
"""Stands for a name that the app computes."""

ABOUT_PARTITIONS = (
    "an edge takes its part of the dataset by partition-id and num-partitions; its owner sets both in the "
    "nodeConfig of the EdgeDataset, as in the files edges/*/site.yaml that `hanse new --app` writes"
)

_LOADERS = {"FederatedDataset": "dataset", "load_dataset": "path"}
_OF_FILES = frozenset({"arrow", "audiofolder", "csv", "imagefolder", "json", "pandas", "parquet", "text"})


def undeclared(app: Path) -> dict[str, str]:
    """Return `FILE:LINE` for the name of each such dataset. An app that cannot be read has none."""
    places: dict[str, str] = {}
    with contextlib.suppress(errors.AppError, OSError):
        declared = {dataset.name for dataset in needs.read(app).datasets}
        files = bundle.read(bundle.pack(app).data)
        # Scripts beside the app's package, such as one that prepares data, do not run at the edges.
        package = config.client_app(config.load(app)).partition(":")[0].partition(".")[0]
        inside = {name: text for name, text in files.items() if name.startswith(f"{package}/")}
        for name, place in _loaded(inside or files):
            if name not in declared and not (name == COMPUTED and declared) and not (app / name).exists():
                places.setdefault(name, place)
    return places


def notes(app: Path) -> Iterator[str]:
    """Yield what a user must know before the app goes to clusters."""
    if not (places := undeclared(app)):
        return
    names = [name for name in places if name != COMPUTED] or [COMPUTED]
    subject = "a dataset" if names == [COMPUTED] else sentences.listed(names)
    switches = partition_keys.find(bundle.read(bundle.pack(app).data)).switches
    exception = f"\n  Ignore this if {switches[0]} avoids that call on real edges." if switches else ""
    yield (
        f"the app loads {subject} from Hugging Face, and no edge can download that. For a trial, declare it "
        f"in {app / config.PROJECT_FILE}; every edge then gets all of it:\n"
        f"    [tool.hanse]\n    datasets = {json.dumps(names)}\n"
        f"  To train on each edge's own data, replace the call in {places[names[0]]}, for example by:\n"
        f'    datasets.load_dataset(context.node_config["data"], split="train"){exception}'
    )


def about_declared(lock: locks.Lock) -> Iterator[str]:
    for dataset in lock.datasets:
        size = sentences.size(sum(file.size for file in dataset.files))
        yield f"every edge gets all of the dataset {dataset.name} ({size}); that suits trials and benchmarks"


def _loaded(files: Mapping[str, bytes]) -> Iterator[tuple[str, str]]:
    for file, source in sorted(files.items()):
        if not file.endswith(".py") or b"datasets" not in source:
            continue
        try:
            nodes = list(ast.walk(ast.parse(source)))
        except (SyntaxError, ValueError, RecursionError):
            continue  # the check of the app's import explains these
        defined = {node.name for node in nodes if isinstance(node, ast.FunctionDef)}
        assigned = {
            ast.unparse(node.targets[0]): node.value for node in nodes if isinstance(node, ast.Assign)
        }
        for call in (node for node in nodes if isinstance(node, ast.Call)):
            loader = ast.unparse(call.func).removeprefix("datasets.").removeprefix("flwr_datasets.")
            if loader not in _LOADERS or loader in defined:
                continue
            keywords = {keyword.arg: keyword.value for keyword in call.keywords}
            value = call.args[0] if call.args else keywords.get(_LOADERS[loader])
            value = assigned.get(value.id, value) if isinstance(value, ast.Name) else value
            name = str(value.value) if isinstance(value, ast.Constant) else COMPUTED
            is_local = name in _OF_FILES or (value is not None and "node_config" in ast.unparse(value))
            if locks.MODEL_NAME.fullmatch(name) and not is_local:
                yield name, f"{file}:{call.lineno}"
