"""Checks whether one Allow rule allows a request: first its selectors, then its conditions."""

from __future__ import annotations

import dataclasses
import datetime as dt
import decimal
import json

from edge_agent.policy import (
    rules,
    run_configs,
    selection,
    verdicts,
)
from edge_agent.policy.decision import Request, Use
from edge_agent.policy.findings import Check, Finding, quote, quote_choices
from federation.api import meta, sentences
from federation.api.fields import gpus
from federation.api.owner_rules import app_packages
from federation.api.statuses import reasons

_Reason = reasons.ClusterReason
_ASK_FOR_MORE = "ask the edge's owner to raise the limit"


@dataclasses.dataclass(frozen=True, slots=True)
class Obstacle:
    """The first check of a rule that a request fails."""

    rule: rules.Rule
    finding: Finding
    passed_checks: int


def find_first_obstacle(request: Request, rule: rules.Rule, now: dt.datetime) -> Obstacle | None:
    """Return None if the rule allows the request now."""
    for passed_checks, check in enumerate(_CHECKS):
        finding = check(request, rule, now)
        if finding is not None:
            return Obstacle(rule, finding, passed_checks)
    return None


def _check_usable(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    if rule.unusable is None:
        return None
    return Finding(
        _Reason.POLICY_DENIED, f"cannot be enforced: {rule.unusable}. Ask the edge's owner to fix it"
    )


def _check_service(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    if request.use is Use.TRAINING or rule.serves:
        return None
    return Finding(
        _Reason.POLICY_DENIED,
        "allows trainings, but not serving their models. Ask the edge's owner to set `serve: Allow`",
    )


def _check_packages(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    problem = "" if request.packages is None else _find_package_problem(request.packages, rule)
    return Finding(_Reason.PACKAGES_NOT_ALLOWED, problem) if problem else None


def _find_package_problem(packages: app_packages.Summary, rule: rules.Rule) -> str:
    if rule.relies_on_images:
        return (
            f"lists {'signers' if rule.images is None else 'images'} and no packages, but this app brings "
            "packages or files. Ask the edge's owner to add `packages` to the rule"
        )
    if unlisted := packages.not_among(None if rule.packages is None else rule.packages.names):
        names = sentences.listed([quote(name) for name in unlisted], 5)
        return f"does not allow the packages {names}. Ask the edge's owner to add them to packages.names"
    if rule.package_bytes is not None and packages.exceeds(rule.package_bytes):
        return (
            f"allows at most {sentences.size(rule.package_bytes)} of packages and files, but this app brings "
            f"{sentences.size(packages.size)}. Remove a dependency, or {_ASK_FOR_MORE}"
        )
    return ""


def _check_run_config(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    if rule.run_config is None or request.use is Use.SERVICE:  # its evaluation was checked
        return None
    problem = run_configs.find_problem(rule.run_config, json.loads(request.run_config))
    return Finding(_Reason.POLICY_DENIED, problem) if problem else None


def _check_privacy(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    if rule.maximum_epsilon is None or request.use is Use.SERVICE:  # its evaluation was checked
        return None
    maximum = _format_number(rule.maximum_epsilon)
    demand = f"requires differential privacy with an epsilon of at most {maximum}"
    epsilon = rules.read_promised_epsilon(request.privacy)
    if epsilon is None:
        return Finding(
            _Reason.PRIVACY_INSUFFICIENT, f"{demand}, but this training promises none. Set spec.privacy"
        )
    if epsilon <= rule.maximum_epsilon:
        return None
    return Finding(
        _Reason.PRIVACY_INSUFFICIENT,
        f"{demand}, but this training promises {_format_number(epsilon)}. "
        f"Lower it in spec.privacy, or {_ASK_FOR_MORE}",
    )


def _check_limits(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    for resource, ceiling in sorted(rule.ceilings.items()):
        most = meta.quantity(ceiling)
        for wishes in (request.requests, request.limits):
            wish = wishes.get(resource)
            if wish is None:
                continue
            try:
                within = meta.quantity(wish) <= most
            except ValueError as error:
                return Finding(
                    _Reason.LIMIT_EXCEEDED, f"limits {resource}, but {error}. Fix spec.client.resources"
                )
            if not within:
                return Finding(
                    _Reason.LIMIT_EXCEEDED,
                    f"limits {resource} to {ceiling}, but this training asks for {wish}. "
                    f"Lower spec.client.resources, or {_ASK_FOR_MORE}",
                )
    if rule.maximum_rounds is not None and request.use is Use.TRAINING:
        most_rounds = f"allows at most {rule.maximum_rounds} rounds"
        if request.rounds == 0:
            return Finding(
                _Reason.LIMIT_EXCEEDED,
                f"{most_rounds}, but this training does not state its number of rounds. "
                "Set num-server-rounds in spec.app.runConfig, or ask the edge's owner to remove the limit",
            )
        if request.rounds > rule.maximum_rounds:
            return Finding(
                _Reason.LIMIT_EXCEEDED,
                f"{most_rounds}, but this training asks for {request.rounds}. "
                f"Lower the number of rounds, or {_ASK_FOR_MORE}",
            )
    return None


def _check_gpus(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    ceiling = rule.ceilings.get(rules.GPU_RESOURCE)
    if ceiling is None:
        return None
    try:
        for name, wish in (*request.requests.items(), *request.limits.items()):
            if gpus.is_device(name):
                meta.quantity(wish)
    except ValueError as error:
        return Finding(_Reason.LIMIT_EXCEEDED, f"limits GPUs, but {error}. Fix spec.client.resources")
    amounts = gpus.list_devices(request.requests, request.limits)
    count = gpus.count(amounts)
    if count <= meta.quantity(ceiling):
        return None
    return Finding(
        _Reason.LIMIT_EXCEEDED,
        f"limits GPUs and other devices to {ceiling}, but this training asks for {count} "
        f"({', '.join(map(quote, sorted(amounts)))}). Lower spec.client.resources, or {_ASK_FOR_MORE}",
    )


def _check_examples(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    return (
        None
        if rule.minimum_examples is None
        else check_minimum_examples(request, rule.minimum_examples, "limits")
    )


def check_minimum_examples(request: Request, minimum: int, section: str) -> Finding | None:
    demand = f"requires at least {minimum} examples" if minimum > 1 else "requires a count of examples"
    if request.declared_examples is None:
        return Finding(
            _Reason.TOO_FEW_EXAMPLES,
            f"{demand}, but dataset {quote(request.dataset)} declares none. "
            "Ask the edge's owner to set spec.declare.examples",
        )
    if request.declared_examples >= minimum:
        return None
    return Finding(
        _Reason.TOO_FEW_EXAMPLES,
        f"{demand}, but dataset {quote(request.dataset)} has {request.declared_examples}. "
        f"Ask the edge's owner to lower {section}.minimumExamples or to add data",
    )


def _check_schedule(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    # Windows keep clients from the data at other times. A model server does not open the data.
    if rule.windows is None or request.use is Use.SERVICE or rules.is_open(rule.windows, now):
        return None
    until = rules.find_next_opening(rule.windows, now)
    zone = rule.windows[0].zone if rule.windows else dt.UTC
    outlook = "None of these windows will open"
    if until is not None:
        outlook = f"The next window opens at {until.astimezone(zone):%Y-%m-%d %H:%M} {zone}"
    return Finding(
        _Reason.OUTSIDE_SCHEDULE,
        f"allows this training only during {quote_choices([window.text for window in rule.windows])}. "
        f"{outlook}",
        waits=True,
        until=until,
    )


def _format_number(number: decimal.Decimal) -> str:
    return f"{number.normalize():f}"


_CHECKS: tuple[Check, ...] = (
    _check_usable,
    selection.check_training,
    selection.check_creator,
    selection.check_purpose,
    selection.check_dataset,
    _check_service,
    selection.check_image,
    selection.check_app,
    selection.check_strategy,
    _check_packages,
    _check_run_config,
    _check_privacy,
    _check_limits,
    _check_gpus,
    _check_examples,
    _check_schedule,
    verdicts.check_approval,
)
"""The checks in order: first the training's identity, last the conditions that may change with time."""
