"""Updates a service's record with what the hub, a client or the pods have said. Pure."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Mapping, Sequence

from edge_agent.agent.serving import choice
from federation.api.statuses import kept_models
from federation.wire.messages import assignments, served_models


def digest_code(assignment: assignments.Assignment) -> str:
    run_config = json.loads(assignment.run_config or "{}")
    return served_models.digest_code(assignment.proven_digest, assignment.client_app, run_config)


def has_baselines_code(record: choice.Record, assignment: assignments.Assignment) -> bool:
    """Return whether this client can evaluate the baseline too."""
    baseline = record.stored.get(record.baseline, choice.Evaluation())
    return (baseline.code_digest, baseline.client_image) == (digest_code(assignment), assignment.image)


def is_stored(record: choice.Record, name: str) -> bool:
    """Return whether an evaluation of this model leaves the stored copy as it is."""
    return record.wanted.find_version(name) is not None and record.holds(name)


def note_request(record: choice.Record, hub: str, wanted: served_models.ServedModel) -> choice.Record:
    """Return the record with the hub's new request. Each stored model keeps its own image."""
    stored = {}
    for name, evaluation in record.stored.items():
        version = wanted.find_version(name)
        if version is not None:
            image = version.image
        elif evaluation.image is None or name == choice.name_of(record.wanted):
            image = record.wanted.image
        else:
            image = evaluation.image
        stored[name] = dataclasses.replace(evaluation, image=image)
        has_wanted_app = (name, evaluation.app_digest) == (choice.name_of(wanted), wanted.app_digest)
        if version is not None and version.is_unedited and has_wanted_app and not evaluation.code_digest:
            stored[name] = dataclasses.replace(
                stored[name], code_digest=version.code_digest, sha256=version.sha256
            )
    # A state is used only for its dataset, and the owner's rules are now applied to the wanted one.
    stored = {name: model for name, model in stored.items() if model.state_dataset in ("", wanted.dataset)}
    stateless = record.stateless if wanted == record.wanted else ()
    return dataclasses.replace(record, hub=hub, wanted=wanted, stored=stored, stateless=stateless)


def note_app(record: choice.Record, name: str, *, has_personal_state: bool) -> choice.Record:
    """Return the record before a client evaluates a model."""
    kept = {*record.stored, *(version.name for version in record.wanted.versions)} - {name}
    others = tuple(other for other in record.personal if other in kept)
    return dataclasses.replace(record, personal=(*others, name) if has_personal_state else others)


def note_evaluation(
    record: choice.Record,
    name: str,
    assignment: assignments.Assignment,
    measured: Mapping[str, str],
    stored_names: Sequence[str],
) -> choice.Record:
    """Return the record after a client has stored a model. measured, stored_names: the client's report."""
    if name not in stored_names:
        return _note_loss(record, name)
    version, baseline = record.wanted.find_version(name), record.baseline
    is_personal = name in record.personal
    if is_personal and assignment.dataset != record.wanted.dataset:  # the hub has changed it in the meantime
        return record
    if is_personal and kept_models.HAS_STATE not in measured:
        return dataclasses.replace(record, stateless=tuple(sorted({*record.stateless, name})))
    evaluation = choice.Evaluation(
        metric=measured["metric"],
        value=measured["value"],
        app_digest=assignment.proven_digest,
        signatures=assignment.signatures,
        code_digest=digest_code(assignment),
        sha256="" if version is None else version.sha256,
        client_image=assignment.image,
        image=assignment.image if version is None else version.image,
        has_workspace=not is_stored(record, name) or record.stored[name].has_workspace,
        reads_stored=kept_models.READS_STORED in measured,
        state_dataset=assignment.dataset if is_personal else "",
        has_changed_state=kept_models.CHANGED_STATE in measured,
    )
    # The client's report is not trusted to say with which code it has evaluated the baseline.
    if measured["beside"] == baseline and has_baselines_code(record, assignment):
        evaluation = dataclasses.replace(evaluation, beside=baseline, beside_value=measured["beside_value"])
    elif name != baseline:
        evaluation = dataclasses.replace(evaluation, awaits=baseline)

    stored = dict(record.stored)
    for other, earlier in stored.items():
        if earlier.awaits == name and earlier.metric == evaluation.metric:
            stored[other] = dataclasses.replace(
                earlier, awaits="", beside=name, beside_value=evaluation.value
            )
        elif earlier.beside == name and not record.holds(name):  # it was compared with a wrong copy
            stored[other] = dataclasses.replace(earlier, beside="", beside_value="nan")
    record = dataclasses.replace(record, stored=stored | {name: evaluation})
    was_baseline_read = evaluation.metric and evaluation.beside == baseline
    return _note_loss(record, baseline) if was_baseline_read and baseline not in stored_names else record


def _note_loss(record: choice.Record, name: str) -> choice.Record:
    """Return the record after a client has not found a stored model, so that the hub sends it again."""
    if name not in record.stored:
        return record
    lost = dataclasses.replace(record.stored[name], sha256="", reads_stored=False)
    return dataclasses.replace(record, stored={**record.stored, name: lost})


def note_choice(record: choice.Record, chosen: choice.Choice) -> choice.Record:
    passing = record.passing if chosen.serves == record.serves else ""
    if chosen.state is choice.State.SERVING and not record.wanted.is_pinned:
        passing = chosen.serves
    return dataclasses.replace(record, serves=chosen.serves, passed=record.baseline, passing=passing)


def note_answers(record: choice.Record, version: str, *, is_rolled_out: bool) -> choice.Record:
    """Return the record with the chosen model as its baseline, if that answers. version: of ready pods."""
    # The models of two trainings can have the same version.
    is_new = version == choice.version_of(record.serves) and version != choice.version_of(record.baseline)
    if record.serves != record.passing or not (is_new or is_rolled_out):
        return record
    return dataclasses.replace(record, passed=record.serves)
