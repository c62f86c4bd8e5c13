"""Checks a rule's selectors, which say which trainings the rule is about."""

from __future__ import annotations

import dataclasses
import datetime as dt
from collections.abc import Sequence

from edge_agent.policy import (
    rules,
)
from edge_agent.policy.decision import Request, Use
from edge_agent.policy.findings import (
    Check,
    Finding,
    format_choices,
    name_rule,
    quote,
    quote_choices,
    quote_training,
)
from federation.api import policy as api
from federation.api.owner_rules import images
from federation.api.statuses import reasons
from federation.api.text import globs
from federation.apps import signatures

_Reason = reasons.ClusterReason


def denies(request: Request, rule: rules.Rule) -> bool:
    """Whether a rule denies this use. An Allow rule can still have `serve: Deny`."""
    return rule.denies or (request.use is not Use.TRAINING and rule.serves is False)


def applies(request: Request, rule: rules.Rule, now: dt.datetime) -> bool:
    # A Deny rule applies to what it selects by training, dataset, image, app or strategy. Limits, privacy
    # and approval select nothing, so a rule with only those denies everything, which is the safe choice for
    # the owner.
    if any(check(request, rule, now) is not None for check in _SELECTORS):
        return False
    return not rule.denies or rule.windows is None or rules.is_open(rule.windows, now)


def binds(request: Request, rule: rules.Rule, now: dt.datetime) -> bool:
    """Whether the protections of an Allow rule hold for a training.

    A Deny rule selects more, such as its app in any image. The protections cover those trainings too, so that
    the hub cannot avoid them with another image or a missing purpose.
    """
    denying = dataclasses.replace(rule, denies=True)
    return all(
        check(request, rule, now) is None or check(request, denying, now) is None for check in _SELECTORS
    )


def describe_denial(request: Request, rule: rules.Rule) -> str:
    subject = name_rule(rule.name, request.cluster)
    if rule.unusable:
        return f"{subject} cannot be enforced: {rule.unusable}. Ask the edge's owner to fix it"
    if not rule.denies:
        return (
            f"{subject} denies serving the models of {quote_training(request)}. "
            "Ask the edge's owner to set `serve: Allow`"
        )
    stated = [
        f"trainings that match {_format_trainings(rule)}" if rule.trainings is not None else "",
        "certain creators, and trainings without one" if rule.creators is not None else "",
        f"purposes {format_choices([*map(quote, rule.purposes), 'none'])}"
        if rule.purposes is not None
        else "",
        f"datasets {quote_choices(rule.datasets)}" if rule.datasets is not None else "",
        f"images {_format_images(rule.images)}" if rule.images is not None else "",
        f"apps with digest {quote_choices(rule.digests)}" if rule.digests is not None else "",
        f"apps signed by {quote_choices(rule.signers)}" if rule.signers is not None else "",
        f"strategies {quote_choices(rule.strategies)}" if rule.strategies is not None else "",
        f"it during {format_choices([window.text for window in rule.windows])}"
        if rule.windows is not None
        else "",
    ]
    scope = ", ".join(part for part in stated if part) or "everything"
    return f"{subject} denies {scope}. Ask the edge's owner to change it"


def check_training(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    if rule.trainings is None or any(
        globs.matches(match.hub, request.hub)
        and globs.matches(match.namespace, request.namespace)
        and globs.matches(match.name, request.training)
        for match in rule.trainings
    ):
        return None
    names_hub = any(match.hub != "*" for match in rule.trainings)
    hub = f' from hub "{request.hub}"' if names_hub else ""
    return Finding(
        _Reason.POLICY_DENIED,
        f"allows only trainings that match {_format_trainings(rule)}, but this one is "
        f"{quote_training(request)}{hub}. "
        "Ask the edge's owner to allow it, or use a matching namespace and name",
    )


def _format_trainings(rule: rules.Rule) -> str:
    """Return the rule's patterns for trainings. A pattern's hub appears only if it is restricted."""
    return format_choices(
        [
            f'"{match.namespace}/{match.name}"' + ("" if match.hub == "*" else f' from hub "{match.hub}"')
            for match in rule.trainings or ()
        ]
    )


def check_creator(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    if _selects_by(request.creator, rule.creators, request, rule):
        return None
    problem = f"but this training was created by {quote(request.creator)}. Ask the edge's owner to allow it"
    if not request.creator:
        problem = "but the hub has recorded none for this training. Create it with `hanse apply`"
    return Finding(_Reason.POLICY_DENIED, f"allows only certain creators, {problem}")


def check_purpose(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    if _selects_by(request.purpose, rule.purposes, request, rule):
        return None
    return Finding(
        _Reason.POLICY_DENIED,
        f"allows only the purposes {quote_choices(rule.purposes or ())}. Check spec.purpose, or ask the "
        "edge's owner",
    )


def _selects_by(text: str, patterns: Sequence[str] | None, request: Request, rule: rules.Rule) -> bool:
    """Whether a rule selects a training by its creator or purpose. Leaving one out lifts no denial."""
    if patterns is None:
        return True
    if request.use is Use.SERVICE:  # a model has neither; the evaluation that brought it was checked
        return not denies(request, rule)
    if not text:
        return denies(request, rule) and bool(patterns)
    return any(globs.matches(pattern, text) for pattern in patterns)


def check_dataset(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    if rule.datasets is None or request.dataset in rule.datasets:
        return None
    return Finding(
        _Reason.POLICY_DENIED,
        f"allows only datasets {quote_choices(rule.datasets)}, but this training uses "
        f"{quote(request.dataset)}. Ask the edge's owner to allow it, or use one of those",
    )


def check_image(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    if rule.images is None:
        return _check_image_beside_apps(request, rule)
    if any(images.matches(pattern, request.image) for pattern in rule.images):
        return None
    # The hub does not know the name of the edge's own image, and a refusal must not reveal it.
    image = "the edge's own client image" if _uses_own_image(request) else quote(request.image)
    return Finding(
        _Reason.IMAGE_NOT_ALLOWED,
        f"allows only images {_format_images(rule.images)}, but this training uses {image}. "
        "Ask the edge's owner to allow it, or use an allowed image",
    )


def _uses_own_image(request: Request) -> bool:
    return images.full_name(request.image) == images.full_name(request.own_image)


def _check_image_beside_apps(request: Request, rule: rules.Rule) -> Finding | None:
    if denies(request, rule) or not rule.needs_own_image or _uses_own_image(request):
        return None
    proof = "signature" if rule.digests is None else "digest"
    return Finding(
        _Reason.IMAGE_NOT_ALLOWED,
        f"allows apps by {proof}, which may run only in the edge's own client image, but this training uses "
        f"{quote(request.image)}. Ask the edge's owner to add it to the rule's images, or remove "
        "spec.client.image",
    )


def check_app(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    if rule.digests is not None and request.app_digest not in rule.digests:
        digest = quote(request.app_digest) if request.app_digest else "no digest"
        return Finding(
            _Reason.APP_NOT_ALLOWED,
            f"allows only apps with digest {quote_choices(rule.digests)}, but this app has {digest}. "
            "Ask the edge's owner to review the app and add its digest",
        )
    if request.predictor and rule.digests is not None and not denies(request, rule):
        return Finding(
            _Reason.APP_NOT_ALLOWED,
            "allows apps by digest, which covers only the app's own predictor. Remove spec.predictor",
        )
    if rule.signers is not None and (problem := _find_signature_problem(request, rule)):
        return Finding(
            _Reason.APP_NOT_ALLOWED,
            f"allows only apps signed by {quote_choices(rule.signers)}, but {problem}",
        )
    return None


def _find_signature_problem(request: Request, rule: rules.Rule) -> str:
    verified = verify_signatures(request, rule)
    if denies(request, rule):  # nothing that the hub adds may lift a denial
        return "" if any(signature.approves for signature in verified) else "this one is not"
    if not any(map(signatures.public_keys, _list_signing_keys(request, rule).values())):
        return (
            f"the edge's ConfigMap {quote(api.SIGNING_KEYS)} has no such public key. "
            "Ask the edge's owner to add it"
        )
    if not request.app_digest:
        return "an app that is installed in an image has no signature. Pack the app"
    if request.predictor:
        return "a signature covers only the app's own predictor. Remove spec.predictor"
    if rejecting := [signature.key for signature in verified if not signature.approves]:
        return f"{quote(rejecting[0])} has rejected this one. Run `hanse app verify` to see the review"
    if verified or request.signatures is None:
        return ""
    return (
        f"the training has no such signature of {quote(request.app_digest)}. "
        "Have the app signed with `hanse app sign`"
    )


def _list_signing_keys(request: Request, rule: rules.Rule) -> dict[str, str]:
    entries = request.config_maps.get(api.SIGNING_KEYS, {})
    return {name: text for name, text in entries.items() if signatures.key_name(name) in (rule.signers or ())}


def verify_signatures(request: Request, rule: rules.Rule) -> tuple[signatures.Verified, ...]:
    return signatures.verify(request.app_digest, request.signatures or (), _list_signing_keys(request, rule))


def check_strategy(request: Request, rule: rules.Rule, now: dt.datetime) -> Finding | None:
    if rule.strategies is not None and request.use is not Use.TRAINING:  # a model has none
        return Finding(_Reason.STRATEGY_NOT_ALLOWED, "is about trainings") if rule.denies else None
    if rule.strategies is None or any(
        globs.matches(pattern, request.strategy) for pattern in rule.strategies
    ):
        return None
    strategy = quote(request.strategy) if request.strategy else "its own ServerApp"
    return Finding(
        _Reason.STRATEGY_NOT_ALLOWED,
        f"allows only strategies {quote_choices(rule.strategies)}, but this training uses {strategy}. "
        "Ask the edge's owner to allow it, or use one of those",
    )


def _format_images(patterns: Sequence[str]) -> str:
    """Return `from "registry.example"` if each pattern is a whole registry or repository, otherwise
    the patterns.
    """
    places = [pattern.removesuffix("/*") for pattern in patterns]
    is_prefix = [pattern.endswith("/*") and "*" not in pattern[:-2] for pattern in patterns]
    if is_prefix and all(is_prefix):
        return f"from {quote_choices(places)}"
    return f"that match {quote_choices(patterns)}" if patterns else quote_choices(patterns)


_SELECTORS: tuple[Check, ...] = (
    check_training,
    check_creator,
    check_purpose,
    check_dataset,
    check_image,
    check_app,
    check_strategy,
)
