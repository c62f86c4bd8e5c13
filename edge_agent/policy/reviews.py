"""Tells the owner what a training asks for, and what could leave the edge if it ran.

A review shows up to 32,000 characters of the run config, and on a cluster only four requests of a policy can
show more than 4,000. If a part is hidden, the review warns, and a template cannot be approved. A policy's
status describes up to 30 waiting trainings.

The amount that can leave is compared with the size of a ConfigMap or of a directory of up to 200 files, and
otherwise with the declared number of examples. An approval that a served model depends on is requested again
during its last seven days, or the last quarter of a shorter one.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
from collections.abc import Iterable, Iterator, Mapping, Sequence

from edge_agent.policy import answers, combining, decision, private_data, projects, rules, verdicts
from edge_agent.policy.privacy import budget
from federation.api import dataset, gate_terms, sentences
from federation.api import policy as api
from federation.api.owner_rules import approvals, release_words
from federation.apps import owner_settings, signatures
from federation.policy import members


def describe_replies(allowed: decision.Allowed, *, states_rounds: bool) -> list[str]:
    release = allowed.release
    leaves = release_words.describe(release, states_rounds=states_rounds, replies=allowed.approved_replies)
    if allowed.masks is not None and allowed.masks.has_all_metrics and release is not None:
        leaves = members.describe_without_release(release)
        release = None  # the owner has set none
    if allowed.privacy is not None and release is not None:
        leaves = private_data.describe(allowed.privacy, release)
    if release is None:
        leaves.append("There is no limit on the bytes per round.")
    if allowed.sends_output:
        leaves.append(release_words.OUTPUT_LEAVES)
    if allowed.masks is not None:
        leaves.append(allowed.masks.describe(shares_noise=allowed.may_share_noise))
    if allowed.attestation is not None:
        leaves += allowed.attestation.description
    if allowed.egress_bytes_per_day is not None:
        leaves.append(
            f"Together, the trainings under this rule can send up to {allowed.egress_bytes_per_day:,} bytes "
            "a day."
        )
    return leaves


def decide_with_keys(
    request: decision.Request, policies: Sequence[api.EdgePolicy], now: dt.datetime
) -> tuple[decision.Decision, bool]:
    """Return the decision after all waiting, and whether it assumes keys of other gates that the edge lacks.

    Owners want to read a review before they exchange keys. The result only describes; nothing runs by it.
    """
    eventual = combining.decide_after_waiting(request, policies, now)
    if isinstance(eventual, decision.Allowed):
        return eventual, False
    owners_rules = [rule for policy in policies for rule in rules.read(policy)]
    needed = max((max(rule.known_members, rule.attested_members) for rule in owners_rules), default=0)
    placeholders = {str(number): f"sha256:{number:064x}" for number in range(needed)}
    config_maps = {**request.config_maps, gate_terms.KNOWN_MEMBERS: placeholders}
    assumed = combining.decide_after_waiting(
        dataclasses.replace(request, config_maps=config_maps), policies, now
    )
    return (assumed, True) if isinstance(assumed, decision.Allowed) else (eventual, False)


def build_approval_request(
    request: decision.Request,
    rule: str,
    policies: Sequence[api.EdgePolicy],
    now: dt.datetime,
    *,
    protection: budget.Protection | None,
    available: float = 0.0,
    dataset_bytes: int | None = None,
    mirror: approvals.Mirror | None = None,
    installed: approvals.Installed | None = None,
    node_config: Mapping[str, object] | None = None,
    dataset_warnings: Sequence[str] = (),
) -> approvals.ApprovalRequest:
    """Describe a training that waits for the approval which `rule` asks for.

    protection, available: of a private dataset, and what is left of its budget.
    """
    warnings = []
    all_rules = [candidate for policy in policies for candidate in rules.read(policy)]
    request = projects.add_project(request, all_rules, now)
    eventual, lacks_keys = decide_with_keys(request, policies, now)
    if isinstance(eventual, decision.Allowed):
        eventual = private_data.restrict(request, eventual, protection, available)
    if isinstance(eventual, decision.Allowed):
        answer = answers.summarise(eventual, dataset_bytes=dataset_bytes, examples=request.declared_examples)
        leaves = describe_replies(eventual, states_rounds=request.rounds > 0)
    else:
        answer, leaves = [], ["Nothing for now, even with an approval."]
        warnings.append(f"An approval alone does not start it: {eventual.message}.")
    if isinstance(eventual, decision.Allowed):
        warnings += _describe_project(request, eventual)
    if (rejection := verdicts.find_rejection_of_code(request, all_rules)) is not None:
        warnings.insert(0, f"You have rejected this code in {rejection.terms.training}: {rejection.reason}")
    warnings += _describe_comparisons(request, all_rules)
    keys = request.config_maps.get(api.SIGNING_KEYS, {})
    verified = signatures.verify(request.app_digest, request.signatures or (), keys)
    rejections_first = sorted(verified, key=lambda signature: signature.approves)
    automatic = combining.decide_without_approval(request, policies, now)
    terms, run_config = request.terms, request.sorted_run_config
    has_room = len(run_config) <= approvals.MAXIMUM_WHOLE_RUN_CONFIG_CHARACTERS
    earlier = [verdict.at for each in all_rules for verdict in each.verdicts if verdict.terms == terms]
    return approvals.ApprovalRequest(
        terms=terms,
        runs=projects.count_runs(request) if request.project else None,
        ledger=request.ledger if request.project else None,
        renews=max(earlier, default=None),
        whole_run_config=run_config if has_room and approvals.is_cut(terms.run_config) else None,
        rule=rule,
        warnings=_shorten([*warnings, *dataset_warnings]) or None,
        answer=_shorten(answer),
        mirror=mirror,
        installed=installed,
        check=_describe_check(
            node_config or {}, eventual if isinstance(eventual, decision.Allowed) else None
        ),
        signatures=_shorten(signature.description for signature in rejections_first),
        leaves=_shorten(leaves),
        lacks_keys=lacks_keys or None,
        automatic_rule=automatic.rule if isinstance(automatic, decision.Allowed) else "",
    )


def _describe_project(request: decision.Request, allowed: decision.Allowed) -> Iterator[str]:
    """Yield what else an approval covers, and the most that all of it can send."""
    if allowed.sharing is not None:
        yield (
            f"The hub shares the model of {allowed.sharing.model.training} with you. The gate keeps the "
            f"newest model of this project, up to {sentences.size(allowed.sharing.model.maximum_bytes)}, "
            f"until you delete it. Download it with `hanse models fetch {request.project}`."
        )
    if (
        allowed.allowance is None
        or allowed.release is None
        or request.statement is None
        or request.is_single_run
    ):
        return
    runs = (
        "evaluations of stored models"
        if request.strategy == approvals.EVALUATION
        else "runs, for any number of rounds and from any stored model, and evaluations"
    )
    yield (
        f"An approval covers this app in all trainings named {request.project} or {request.project}-*, and "
        f"ends their earlier approvals. Without asking you again, the hub can start {runs}."
    )
    total_bytes = release_words.bytes_in_allowance(allowed.release, allowed.allowance)
    yield (
        f"All of them share {allowed.allowance:,} replies, which is enough for "
        f"{projects.count_runs(request)} runs like this one (`hanse approve --runs` grants fewer). At worst, "
        f"these replies carry {total_bytes:,} bytes, with all metrics in each of them."
    )
    if request.statement.choices or request.statement.ranges:
        yield (
            "The hub can give the settings under Varied any of the values there, whereas this review "
            "describes only the current ones. A setting can select columns and rows, and the difference "
            "between two such runs can reveal individuals."
        )


def _describe_comparisons(request: decision.Request, candidates: Sequence[rules.Rule]) -> Iterator[str]:
    """Yield what else an approval of this training would allow."""
    for rule in candidates:
        if rule.approved_with != request.terms.training or not rule.comparisons:
            continue
        if request.use is not decision.Use.TRAINING:
            continue
        names = sentences.listed(rule.comparisons, 3)
        if not rule.pins_app_and_settings:
            yield (
                "Other sites receive this site's model: an approval also covers the local-only baselines, in "
                "which one site trains alone and all evaluate. Each has this app, these settings and its own "
                f"allowance of replies ({names})."
            )
        else:
            limit = "under its egress policy" if rule.release else "without an egress policy"
            yield (
                f'An approval also covers {names}, with the app and the settings that rule "{rule.name}" '
                f"pins, {limit}. In a file from `hanse handout`, that app is `hanse datasets compare`, which "
                "sends the names of columns and files, and histograms."
            )


def _describe_check(
    node_config: Mapping[str, object], allowed: decision.Allowed | None
) -> approvals.CheckSettings:
    """Report the owner's limits. Masks and noise are reported only if the gate would apply them."""
    columns, minimum = (
        node_config.get(owner_settings.COLUMNS),
        node_config.get(owner_settings.MINIMUM_PERSONS),
    )
    demands_masks = bool(allowed and allowed.masks and allowed.masks.is_demanded)
    return approvals.CheckSettings(
        columns=None if columns is None else dataset.Columns.model_validate_json(str(columns)),
        minimum_persons=None if minimum is None else approvals.bounded(str(minimum)),
        masked=demands_masks,
        private=bool(allowed and allowed.privacy),
        filtered=None if allowed is None else allowed.release is not None,
    )


def _shorten(texts: Iterable[str]) -> tuple[str, ...]:
    short = [sentences.bounded(text, approvals.MAXIMUM_TEXT_CHARACTERS) for text in texts]
    if len(short) > approvals.MOST_SENTENCES:
        shown_count = approvals.MOST_SENTENCES - 1
        short[shown_count:] = [f"{len(short) - shown_count} more are not shown."]
    return tuple(short)
