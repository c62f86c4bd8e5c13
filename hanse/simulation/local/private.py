"""Makes the datasets of a simulation private, and finds out what that has cost."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import json
import math
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pydantic

from edge_agent.audit import privacy_records
from edge_agent.policy import private_data
from edge_agent.policy.privacy import accountant, budget
from federation.api.dataset import EdgeDataset
from federation.api.schemas import validation
from federation.api.text import saved_text, yaml_text
from federation.apps import bundle
from federation.apps import config as app_config
from federation.apps import errors as app_errors
from federation.audit import events as audit_events
from federation.audit import files as audit_files
from federation.runtime import processes as runtime_processes
from federation.system import interpreter
from federation.telemetry import log_reasons
from federation.telemetry.log_reasons import LogReason
from hanse.common.session.errors import SimulationError
from hanse.simulation.local import checkpoints, child_variables, scenario

FILE = f"{scenario.EDGES}/privacy.yaml"
_DEFAULT = {"unit": "Record", "replyTime": "WhenReady", "turnSeconds": 300}
COLUMNS, FOUND_COLUMNS = "columns.json", "found-columns.json"
"""The file that spares a template's ServerApp its query, and the one that it writes after the query."""
_TEMPLATE_SERVER = "tabular/server_app.py"
_SCALED_ERROR = {"name": "loss", "maximum": "2"}
"""The metric of a template that predicts numbers. Always predicting the mean gives 1."""
_SPARE_SECONDS = 10


class Rehearsal(pydantic.BaseModel):
    """What `hanse.simulation.dry_run` is asked to run.

    model: the results whose model it evaluates.
    finds_columns: it only returns the FOUND_COLUMNS of a template.
    """

    request: checkpoints.Request
    epsilons: Sequence[float] = ()
    runs: int = 1
    model: Path | None = None
    finds_columns: bool = False


def applied(plan: scenario.Scenario) -> scenario.Scenario:
    """Give FILE or a default to each dataset without spec.privacy. Raises: ManifestError."""
    file = plan.directory / FILE
    privacy = _DEFAULT
    if file.exists():
        documents = yaml_text.documents(saved_text.decode_as_kubectl(file.read_bytes(), str(file)), str(file))
        if len(documents) != 1:
            raise SimulationError(
                f"{file}: want one document with the fields of an EdgeDataset's spec.privacy"
            )
        privacy = dict(documents[0])

    def protect(spec: dict[str, Any]) -> None:
        if spec.get("privacy") is None:
            names_persons = bool(spec.get("columns", {}).get("person")) and not file.exists()
            spec["privacy"] = {**privacy, "unit": "Person"} if names_persons else privacy
            spec.pop("results", None)

    plan = _with_datasets(plan, protect)
    needed = [len(data.turns) * data.privacy.turn_seconds + _SPARE_SECONDS for _, data in protections(plan)]
    deadline_seconds = max([plan.training.spec.round.deadline_seconds, *needed])
    return scenario.with_settings(plan, [f"spec.round.deadlineSeconds={deadline_seconds}"])


def check_settings(plan: scenario.Scenario) -> None:
    """Raise SimulationError if a private dataset would refuse one of the app's settings."""
    selected = {edge.name for edge in plan.selected_edges}
    if plan.app_directory is None or not any(edge in selected for edge, _ in protections(plan)):
        return
    try:
        app_config.load(plan.app_directory)  # a missing or invalid app gets its usual message
        project = app_config.read_project(plan.app_directory / app_config.PROJECT_FILE)
        app_config.check_for_private_data(project, plan.training.spec.app.run_config)
    except app_errors.AppError as error:
        raise SimulationError(f"{plan.title}: {error}") from error


def assumptions(plan: scenario.Scenario) -> list[str]:
    """Return what `completed` takes as public, for the user."""
    sentences = []
    if not _has_weights(plan):
        sentences.append("no dataset has spec.declare.examples, so all clusters weigh the same")
    if _lacks_columns(plan):
        sentences.append(
            f"the app has no {COLUMNS}, so this trial takes classes, categories and scales from the rows, "
            "without protection; for real edges, write that file from public knowledge"
        )
    return sentences


@contextlib.contextmanager
def completed(
    plan: scenario.Scenario, request: checkpoints.Request, place: Path
) -> Iterator[scenario.Scenario]:
    """Yield the plan with the public facts that a private training needs and a new project lacks.

    place: holds a copy of the app meanwhile. Raises: SimulationError.
    """
    if not _has_weights(plan):
        plan = _with_datasets(plan, lambda spec: spec.setdefault("declare", {}).update(examples=1))
    with tempfile.TemporaryDirectory(prefix=".app-", dir=place) as directory:
        if plan.app_directory is not None and _lacks_columns(plan):
            columns = rehearse(plan, Rehearsal(request=request, finds_columns=True))
            try:
                bundle.unpack(bundle.pack(plan.app_directory).data, Path(directory))
            except app_errors.AppError as error:
                raise SimulationError(f"{plan.title}: {error}") from error
            Path(directory, COLUMNS).write_text(json.dumps(columns, indent=1), encoding="utf-8")
            plan = scenario.with_app(plan, Path(directory))
        yield _with_datasets(plan, _measure_error) if _predicts_numbers(plan) else plan


def _with_datasets(plan: scenario.Scenario, change: Callable[[dict[str, Any]], None]) -> scenario.Scenario:
    """Return a scenario with changed datasets.

    change: edits the spec of each EdgeDataset. Raises: ManifestError.
    """

    def changed(resource: scenario.EdgeResource) -> scenario.EdgeResource:
        if not isinstance(resource, EdgeDataset):
            return resource
        document = resource.manifest()
        change(document["spec"])
        dataset = validation.parse(document, str(plan.directory / FILE))
        assert isinstance(dataset, EdgeDataset)
        return dataset

    edges = (dataclasses.replace(edge, resources=tuple(map(changed, edge.resources))) for edge in plan.edges)
    return dataclasses.replace(plan, edges=tuple(edges))


def _columns_file(plan: scenario.Scenario) -> Path | None:
    """Return where a template has its columns; None for other apps."""
    app = plan.app_directory
    if app is None or not (app / _TEMPLATE_SERVER).is_file():
        return None
    return app / COLUMNS if FOUND_COLUMNS.encode() in (app / _TEMPLATE_SERVER).read_bytes() else None


def _lacks_columns(plan: scenario.Scenario) -> bool:
    return (file := _columns_file(plan)) is not None and not file.exists()


def _predicts_numbers(plan: scenario.Scenario) -> bool:
    try:
        return (file := _columns_file(plan)) is not None and "target" in json.loads(file.read_bytes())
    except (ValueError, TypeError):  # the ServerApp reports a damaged file
        return False


def _measure_error(spec: dict[str, Any]) -> None:
    """An accuracy that no copy reports would leave as 0.5 with noise."""
    if [metric["name"] for metric in spec.get("privacy", {}).get("metrics", ())] == ["accuracy"]:
        spec["privacy"]["metrics"] = [_SCALED_ERROR]


def protections(plan: scenario.Scenario) -> Iterator[tuple[str, budget.Protection]]:
    """Yield each edge whose dataset for the training is private."""
    for edge in plan.edges:
        for dataset in edge.datasets:
            if dataset.spec.name == plan.training.spec.dataset and (
                data := private_data.read_protection(dataset.spec)
            ):
                yield edge.name, data


def _has_weights(plan: scenario.Scenario) -> bool:
    """Whether a dataset of the training declares its examples."""
    return any(
        dataset.spec.name == plan.training.spec.dataset and dataset.spec.declare.examples is not None
        for edge in plan.selected_edges
        for dataset in edge.datasets
    )


def report(plan: scenario.Scenario, state: Path, logs: Path) -> dict[str, Any]:
    """Return `Outcome.privacy` from the gates' budget files; empty if nothing was spent."""
    budgets, costs, noise, units = [], [], {}, set()
    for edge, protection in protections(plan):
        gate = state / "edges" / edge / "state" / "gate"
        if (file := gate / budget.FILE).exists():
            ledger = budget.Ledger.model_validate_json(file.read_bytes())
            costs.append(ledger.spent(protection))
            units.add(protection.privacy.unit_name)
            noise[edge] = describe_noise(_add_trainer(protection, gate), ledger)
            division = _read_last_division(logs / f"{edge}.log")
            budgets.append(
                {
                    "cluster": edge,
                    "missingReplies": len(
                        _read_entries(logs / f"{edge}.gate.log", LogReason.COPY_WITHOUT_REPLY)
                    ),
                    "division": str(division.get("detail", "")),
                    "parts": protection.privacy.parts,
                    "emptyParts": division.get("empty_parts", 0),
                    "epsilon": protection.privacy.epsilon,
                    "unit": protection.privacy.unit_name,
                    "delta": protection.privacy.delta,
                    "spentEpsilon": accountant.format_spent(costs[-1], protection.delta),
                    "leftEpsilon": accountant.format_remaining(
                        protection.limit - costs[-1], protection.delta
                    ),
                }
            )
    if not budgets:
        return {}
    meaning = accountant.explain_cost(max(costs), "row" if "row" in units else "person")
    return {"budgets": budgets, "meaning": meaning, "noise": noise}


def describe_failed_copies(plan: scenario.Scenario, state: Path) -> str:
    """Return why the run has no result if most copies failed to train or to evaluate; otherwise "".

    A gate counts a failed copy as no change, and hides that from the hub. So the training itself completes.
    """
    asked, failed = collections.Counter[str](), collections.Counter[str]()
    for edge, protection in protections(plan):
        for event in _read_audit(state / "edges" / edge / "state" / "gate"):
            record = privacy_records.from_details(event.details)
            if record is not None and record.cost:  # no copy is asked for a reply without values
                kind = event.message_type.partition(".")[0]
                asked[kind] += 1 if "trainer" in event.filters else protection.privacy.parts
                failed[kind] += int(event.details.get("stopped_copies", 0))
    for kind, result in (("train", "model is"), ("evaluate", "metrics are")):
        if 2 * failed[kind] > asked[kind]:
            return (
                f"The {result} mostly noise, because the copies of the app failed in {failed[kind]:,} of "
                f"their {asked[kind]:,} {kind} replies. Fix the errors in the clients' logs, or lower "
                f"`parts` in {FILE} if a copy has too few rows."
            )
    return ""


def _read_audit(gate_state: Path) -> Iterator[audit_events.Event]:
    directory = gate_state / audit_files.DIRECTORY
    for line in audit_files.lines(audit_files.segments(directory) if directory.exists() else ()):
        if (entry := audit_events.from_line(line)) is not None:
            yield entry.event


def _add_trainer(protection: budget.Protection, gate_state: Path) -> budget.Protection:
    """Return the protection with the divisor of a trainer, if the gate's audit log has one's reply."""
    for event in _read_audit(gate_state):
        if "trainer" in event.filters:
            return protection.model_copy(update={"trainer_persons": event.examples})
    return protection


def describe_noise(protection: budget.Protection, ledger: budget.Ledger) -> dict[str, dict[str, float]]:
    """Return the noise of each metric if it leaves alone and unshared. The cheapest reply has the most."""
    charges = (account.charges.get(budget.Kind.METRICS, {}) for account in ledger.accounts.values())
    cost = min((cost for costs in charges for cost in costs.values()), default=0)
    if not cost:
        return {}
    scales = {}
    for metric in protection.privacy.metrics:
        minimum, maximum = float(metric.minimum), float(metric.maximum)
        deviation = (maximum - minimum) / protection.divisor / math.sqrt(cost)
        scales[metric.name] = {"deviation": deviation, "minimum": minimum, "maximum": maximum}
    return scales


def _read_last_division(log: Path) -> dict[str, Any]:
    """Return the log entry with what an edge's last division has assumed, left out or changed."""
    divisions = _read_entries(log, LogReason.DATASET_DIVIDED)
    return divisions[-1] if divisions else {}


def _read_entries(log: Path, reason: LogReason) -> list[dict[str, Any]]:
    return list(log_reasons.select(log.read_bytes().splitlines(), reason))


def rehearse(plan: scenario.Scenario, rehearsal: Rehearsal) -> dict[str, Any]:
    """Return the metrics of a rehearsal, which runs in its own process. Raises: SimulationError."""
    with tempfile.TemporaryDirectory(prefix="hanse-") as directory:
        log, outcome = Path(directory, "log"), Path(directory, "outcome.json")
        with log.open("wb") as output:
            subprocess.run(
                interpreter.command("hanse.simulation.dry_run", str(outcome)),
                input=rehearsal.model_dump_json().encode(),
                stdout=output,
                stderr=output,
                env=child_variables.environment() | child_variables.of_app(plan.environment),
                check=False,
            )
        if not outcome.exists():
            raise SimulationError(
                "".join(runtime_processes.read_tail(log, 1)) or "the app has ended its process"
            )
        metrics: dict[str, Any] = json.loads(outcome.read_bytes())
        return metrics
