"""Decides which stored model answers requests at this edge. Pure.

The *baseline* is the last model that has passed `spec.rollout` and has answered here. A newer model takes
over only if it compares well with the baseline on the edge's own data. Each runs with its own code: if that
differs, the edge asks for an evaluation of the newer model, and then for one of the baseline.

A pinned model skips the comparison, and so does not become the baseline. A *trial* is compared in the same
way, but only for the edge's vote: it answers only after the federation has accepted it.
"""

from __future__ import annotations

import dataclasses
import decimal
from collections.abc import Mapping

import pydantic

from federation.api import sentences
from federation.api.owner_rules import app_packages
from federation.api.statuses import reasons
from federation.wire.messages import served_models

State = reasons.ServingState
Verdict = reasons.Verdict

_WITHOUT_COMPARISON = "To skip the comparison, remove spec.rollout until the newer version answers."


@dataclasses.dataclass(frozen=True, slots=True)
class Evaluation:
    """What a client measured when it stored a model.

    metric: the metric of spec.rollout; empty without one.
    value: of the model, as a decimal number, or `nan` if the app does not report it.
    beside: the baseline, evaluated on the same data with its own code; empty if there was none.
    awaits: the baseline, while its own evaluation is still to come.
    app_digest, signatures: of the app that is stored with the model, for the owner's policy.
    code_digest, sha256: as in `ModelVersion`; empty if an agent of 0.8.0 or earlier has stored it.
    client_image: in which it was evaluated. image: in which it answers. None if that was not noted.
    has_workspace: see `claim_layout`.
    reads_stored: its client can evaluate the stored copy, so the hub need not send the weights again.
    state_dataset: on which the edge's own state was fitted, which is stored with it; empty without one.
    has_changed_state: an evaluation has changed a stored state, so it has not measured what would be served.
    """

    metric: str = ""
    value: str = "nan"
    beside: str = ""
    beside_value: str = "nan"
    app_digest: str = ""
    signatures: tuple[str, ...] = ()
    awaits: str = ""
    code_digest: str = ""
    sha256: str = ""
    client_image: str | None = None
    image: str | None = None
    has_workspace: bool = False
    reads_stored: bool = False
    state_dataset: str = ""
    has_changed_state: bool = False


@dataclasses.dataclass(frozen=True, slots=True)
class Environment:
    """The packages and files of a model's app. key: on the edge's claim for packages."""

    key: str
    packages: app_packages.Summary


@dataclasses.dataclass(frozen=True, slots=True)
class KeptApproval:
    """What a version keeps from an agent of 0.12.0; see `edge_agent.policy.kept_approvals`.

    rules: policy and name of each rule under which it needs no approval.
    service_terms: identifies the terms on which it may be served.
    dataset, code_digest, client_images: with which it may be evaluated.
    """

    rules: tuple[tuple[str, str], ...]
    service_terms: str
    dataset: str
    code_digest: str
    client_images: tuple[str, ...]


@dataclasses.dataclass(frozen=True, slots=True)
class Record:
    """All that an agent stores about one service.

    hub: the hub that sent it, for the owner's policy.
    serves: the model of the newest pods; empty without any.
    passed: see `baseline`; None in a record of 0.8.0 or earlier.
    passing: the model that becomes the baseline as soon as it answers.
    stored: the models on the claim. A model is named TRAINING.VERSION.
    is_filtered: a client under a `release` has mounted it. That stays true if the hub changes the service.
    datasets: those whose clients have mounted the claim.
    environments: by model, if its app brings packages or files. They are recorded before its evaluation.
    directories: those that Hanse has made on the claim, and that may still exist.
    personal: the models whose apps have `personal-state`. They are recorded before their evaluation.
    stateless: those of them whose client has stored no state since the hub's request last changed.
    kept_approvals: by model.
    """

    hub: str
    wanted: served_models.ServedModel
    serves: str = ""
    stored: Mapping[str, Evaluation] = dataclasses.field(default_factory=dict)
    is_filtered: bool = False
    datasets: tuple[str, ...] = ()
    environments: Mapping[str, Environment] = dataclasses.field(default_factory=dict)
    passed: str | None = None
    passing: str = ""
    directories: tuple[str, ...] = ()
    personal: tuple[str, ...] = ()
    stateless: tuple[str, ...] = ()
    kept_approvals: Mapping[str, KeptApproval] = dataclasses.field(default_factory=dict)

    @property
    def baseline(self) -> str:
        """The model with which a newer one is compared; empty if there is none."""
        name = self.serves if self.passed is None else self.passed
        return name if name in self.stored else ""

    def holds(self, name: str) -> bool:
        """Whether a model is stored, and is not known to differ from the hub's version of that name."""
        stored, version = self.stored.get(name), self.wanted.find_version(name)
        if stored is not None and name in self.personal and not stored.state_dataset:
            return False  # an earlier release has stored it without the state
        if stored is None or version is None:
            return stored is not None
        return (stored.code_digest, stored.sha256) == (version.code_digest, version.sha256)


_RECORD = pydantic.TypeAdapter(Record)


def to_text(record: Record) -> str:
    return _RECORD.dump_json(record).decode()


def from_text(text: str) -> Record | None:
    """Return the record in a text; None if the text is something else."""
    try:
        return _RECORD.validate_json(text)
    except pydantic.ValidationError:
        return None


@dataclasses.dataclass(frozen=True, slots=True)
class Choice:
    """The model that should answer, and why it is not the wanted one.

    serves: empty if there is none yet.
    state: Serving if it is the wanted one.
    needed: the model that a client has to evaluate and store; empty if there is none.
    rejected: the wanted model, if it has not passed the comparison.
    verdicts: on the wanted model and on the trial, by name, as far as they are compared.
    """

    serves: str
    state: State
    message: str = ""
    needed: str = ""
    rejected: str = ""
    verdicts: Mapping[str, Verdict] = dataclasses.field(default_factory=dict)


def name_of(model: served_models.ServedModel) -> str:
    """Return the name of a model, which is also its directory on the claim."""
    return f"{model.training}.{model.version}"


def version_of(name: str) -> str:
    return name.partition(".")[2]


def choose(record: Record, *, allows_baseline: bool) -> Choice:
    """Return which model should answer now. allows_baseline: the owner still allows the baseline's code.

    Invariant: choosing again after the choice was applied gives the same choice.
    """
    offered, rule, baseline = name_of(record.wanted), record.wanted.rule, record.baseline
    if not baseline and record.wanted.needs_comparison:
        message = (
            f"It has no model to compare version {record.wanted.version} with; the hub sends an earlier one."
        )
        return Choice(choose_meanwhile(record), State.WAITING_FOR_MODEL, message)
    if rule is None or baseline in ("", offered):
        return Choice(offered, State.SERVING) if record.holds(offered) else _wait_for(record, offered)
    if allows_baseline and not record.holds(baseline):
        return _wait_for(record, baseline)
    if not record.holds(offered):
        return _wait_for(record, offered)
    newer, older = record.stored[offered], record.stored[baseline]
    if newer.metric != rule.metric or baseline not in (newer.beside, newer.awaits):
        return _wait_for(record, offered)
    if newer.beside == baseline:
        return _compare(record, newer.value, newer.beside_value)
    if allows_baseline and record.wanted.versions:  # the hub evaluates only versions that it has recorded
        return _wait_for(record, baseline)
    # The baseline's code cannot run again, so its last evaluation counts.
    return _compare(record, newer.value, older.value if older.metric == rule.metric else "nan")


def with_trial(chosen: Choice, record: Record, *, may_compare: bool, allows_baseline: bool) -> Choice:
    """Return the choice with the edge's vote on the trial, and with the evaluation that the vote needs.

    may_compare: the owner allows the trial's code, and its evaluation spends no privacy budget.
    """
    trial = record.wanted.trial
    if trial is None or not record.baseline:
        return chosen
    if not may_compare:
        return dataclasses.replace(chosen, verdicts={**chosen.verdicts, name_of(trial): Verdict.ABSTAINED})
    # Its message has the measured values, and is dropped: only the verdict leaves the edge.
    compared = choose(dataclasses.replace(record, wanted=trial), allows_baseline=allows_baseline)
    return dataclasses.replace(
        chosen, needed=chosen.needed or compared.needed, verdicts={**chosen.verdicts, **compared.verdicts}
    )


def without_evaluation(chosen: Choice, dataset: str) -> Choice:
    """Return the choice of an edge whose dataset is private. Such an edge refuses every evaluation, because
    each would spend its privacy budget, and a model reaches an edge only through an evaluation.
    """
    if chosen.state is not State.WAITING_FOR_MODEL:
        return chosen
    message = (
        f'It cannot receive or compare a version, because its dataset "{dataset}" is private. It serves only '
        "a version that it had stored before. Its users can query the hub's pods, or run `hanse serve` with "
        "a downloaded model."
    )
    return Choice(chosen.serves, State.REFUSED, message)


def choose_meanwhile(record: Record) -> str:
    """Return the model that answers while the wanted one cannot; empty if there is none."""
    if record.wanted.rule is not None and record.baseline:
        return record.baseline
    return record.serves if record.serves in record.stored else ""


def _compare(record: Record, value: str, baseline_value: str) -> Choice:
    rule, older_version = record.wanted.rule, version_of(record.baseline)
    assert rule is not None
    offered = name_of(record.wanted)
    newer, older = decimal.Decimal(value), decimal.Decimal(baseline_value)
    has_changed_state = record.stored[offered].has_changed_state
    if has_changed_state or not older.is_finite():
        cause = f"version {older_version} reports no {rule.metric} on this edge's data"
        if has_changed_state or record.stored[record.baseline].has_changed_state:
            cause = (
                "the app's evaluation has changed a stored state; it must fit a record only if that is absent"
            )
        message = (
            f"Version {record.wanted.version} cannot be compared, because {cause}. {_WITHOUT_COMPARISON}"
        )
        verdicts = {offered: Verdict.ABSTAINED}
        return Choice(record.baseline, State.KEPT_OLDER_VERSION, message, rejected=offered, verdicts=verdicts)
    if rule.allows(newer, older):
        return Choice(offered, State.SERVING, verdicts={offered: Verdict.PASSED})
    reported = f"has {rule.metric} {_short(newer)}" if newer.is_finite() else f"reports no {rule.metric}"
    message = (
        f"Version {record.wanted.version} {reported} on this edge's data, and version {older_version} has "
        f"{_short(older)}. Name a version in spec.model.version to serve it nevertheless."
    )
    verdicts = {offered: Verdict.REJECTED}
    return Choice(record.baseline, State.KEPT_OLDER_VERSION, message, rejected=offered, verdicts=verdicts)


def _wait_for(record: Record, needed: str) -> Choice:
    title = f"Version {version_of(needed)}"
    if needed in record.stateless:
        message = f"{title} needs this edge's own state, which its client has not stored. Upgrade its image."
        abstention = {name_of(record.wanted): Verdict.ABSTAINED} if record.wanted.rule is not None else {}
        return Choice(choose_meanwhile(record), State.REFUSED, message, verdicts=abstention)
    if needed in record.stored and not record.holds(needed):
        message = f"{title} may be stored here with another app or run config, so the hub sends it again."
    elif needed != name_of(record.wanted):
        message = (
            f"{title} has to be evaluated with its own code, to compare version {record.wanted.version} with "
            f"it; the hub starts that as a training. {_WITHOUT_COMPARISON}"
        )
    else:
        message = f"{title} has to be evaluated on this edge's data; the hub starts that as a training."
    verdicts = {name_of(record.wanted): Verdict.PENDING} if record.wanted.rule is not None else {}
    return Choice(choose_meanwhile(record), State.WAITING_FOR_MODEL, message, needed, verdicts=verdicts)


def _short(value: decimal.Decimal) -> str:
    return sentences.number(float(value))
