"""Says what a rule of an EdgePolicy does, in sentences for its owner. Pure."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Iterator, Sequence

from edge_agent.policy import run_configs
from federation.api import meta, sentences
from federation.api import policy as api
from federation.api.owner_rules import release, release_words


@dataclasses.dataclass(frozen=True)
class Words:
    """Holds the sentences about one rule.

    scope: which trainings the rule is about. conditions: what they must meet. leaves: its protections.
    """

    scope: tuple[str, ...]
    conditions: tuple[str, ...] = ()
    leaves: tuple[str, ...] = ()


def describe(rule: api.PolicyRule) -> Words:
    scope = tuple(_scope(rule)) or ("Every training, with any app, on every dataset.",)
    if rule.effect is api.Effect.ALLOW:
        return Words(scope, tuple(_conditions(rule)), tuple(_leaves(rule)))
    during = f"during {_one_of(rule.schedule.windows)}" if rule.schedule else "at any time"
    return Words(scope, (f"They may not run {during}, whatever other rules say.",))


def describe_settings(rule: api.PolicyRule) -> list[str]:
    """Return who chooses an app's settings under a rule that allows."""
    if (settings := rule.run_config) is None:
        if rule.approval is api.Approval.MANUAL:  # an approval covers the run config
            return []
        cover = ", because no digest or signature covers them" if rule.apps else ""
        return [
            f"The hub chooses the app's settings{cover}. To fix or limit them, set `runConfig` in the rule."
        ]
    return [
        *(
            f"The setting {demand.name} takes only {demand.allowed}."
            for demand in run_configs.list_demands(settings)
        ),
        *(
            [f"The hub chooses the other settings that match {_one_of(settings.free)}."]
            if settings.free
            else []
        ),
        "Any setting that the rule does not list keeps the app's default.",
    ]


def _one_of(names: Sequence[str]) -> str:
    if not names:
        return "one of an empty list, so none matches"
    return f"{', '.join(names[:-1])} or {names[-1]}" if len(names) > 1 else names[0]


def _size(quantity: str) -> str:
    return sentences.size(int(meta.quantity(quantity)), binary=quantity.endswith("i"))


def _training(pattern: api.TrainingPattern) -> str:
    name = "any training" if pattern.name == "*" else f"the training {pattern.name}"
    namespace = "" if pattern.namespace == "*" else f" of the namespace {pattern.namespace}"
    return name + namespace + ("" if pattern.hub == "*" else f" on the hub {pattern.hub}")


def _scope(rule: api.PolicyRule) -> Iterator[str]:
    denies = rule.effect is api.Effect.DENY
    unstated = ", or is not stated" if denies else ""
    if rule.trainings is not None:
        text = _one_of([_training(pattern) for pattern in rule.trainings])
        yield f"{text[0].upper()}{text[1:]}."
    if rule.datasets is not None:
        yield f"The dataset is {_one_of(rule.datasets)}."
    if rule.creators is not None:
        yield f"The creator is {_one_of(rule.creators)} according to the hub{unstated}."
    if rule.purposes is not None:
        yield f"The purpose is {_one_of([f'“{text}”' for text in rule.purposes])}{unstated}."
    if rule.apps and rule.apps.digests is not None:
        yield f"The app's digest is {_one_of(rule.apps.digests)}."
    if rule.apps and rule.apps.signed_by is not None:
        yield f"The app is signed by the key {_one_of(rule.apps.signed_by)}."
    if rule.images is not None:
        yield f"The image is {_one_of(rule.images)}."
    elif rule.apps and not denies:
        yield "The image is your edge's own."
    if rule.strategies is not None:
        yield f"The strategy is {_one_of(rule.strategies)}."


def _conditions(rule: api.PolicyRule) -> Iterator[str]:
    is_manual = rule.approval is api.Approval.MANUAL
    if rule.release is not None and rule.release.limits_from is not None:
        yield "Each needs your approval of its project."
    else:
        yield "Each waits for your approval." if is_manual else "They run without your approval."
    if is_manual and rule.approved_with:
        yield (
            f"Your approval of {rule.approved_with} also covers the listed trainings that compare it, so "
            "other sites can receive this site's model."
        )
    if rule.schedule:
        yield f"They run only during {_one_of(rule.schedule.windows)}."
    if limits := rule.limits:
        amounts = {"cores": limits.cpu, "of memory": limits.memory, "GPUs": limits.gpus}
        if stated := [f"{amount} {unit}" for unit, amount in amounts.items() if amount is not None]:
            yield f"A client gets at most {' and '.join(stated)}."
        if limits.rounds:
            yield f"A training may state at most {limits.rounds:,} rounds."
        if limits.idle_seconds:
            yield f"A training must let its client stop after at most {limits.idle_seconds:,} idle seconds."
        if limits.replicas:
            yield f"A model service gets at most {limits.replicas:,} pods."
        if limits.minimum_examples:
            yield f"The dataset must declare at least {limits.minimum_examples:,} examples."
    if rule.privacy and (promise := rule.privacy.differential_privacy):
        yield f"A training must promise an epsilon of at most {promise.maximum_epsilon}. Nothing checks that."
    if rule.apps or rule.run_config:
        yield from describe_settings(rule)
    yield from _packages(rule)
    if rule.packages and (hashes := rule.packages.from_hub):
        yield f"Packages come from your image or mirror, except {len(hashes):,} wheels listed by hash."
    elif (rule.packages and rule.packages.from_hub == ()) or (rule.privacy and rule.privacy.trainer):
        yield "Packages come only from your image or mirror."
    if rule.queue:
        yield f"Clients wait for quota in Kueue's queue {rule.queue.name}."
        if rule.queue.priority_class:
            yield f"They have the priority class {rule.queue.priority_class} there."
    if rule.serve is api.Effect.ALLOW:
        yield "Their models may be served at your edge."
    elif rule.serve is api.Effect.DENY:
        yield "Their models may not be served at your edge, whatever other rules say."
    if rule.serve_tls:
        yield f"Their models are served only over TLS, with the Secret {rule.serve_tls.secret_name}."


def _packages(rule: api.PolicyRule) -> Iterator[str]:
    if rule.packages is None:
        digests, signers = (rule.apps.digests, rule.apps.signed_by) if rule.apps else (None, None)
        if digests is None and (rule.images is not None or signers is not None):
            yield "An app may bring no packages or files."
        return
    if (names := rule.packages.names) is not None:
        yield (
            f"An app may bring only the packages {', '.join(names)}."
            if names
            else "An app may bring no packages."
        )
    if rule.packages.maximum_size is not None:
        yield f"An app's packages and files may have at most {_size(rule.packages.maximum_size)}."


def _leaves(rule: api.PolicyRule) -> Iterator[str]:
    masks = rule.privacy and rule.privacy.secure_aggregation
    has_trainer = rule.privacy is not None and rule.privacy.trainer is not None
    if has_trainer:
        yield (
            "You trust these apps to run DP-SGD: each app sees everyone's records, and must clip each "
            "person's change. The dataset must be private, and only noisy sums leave."
        )
    if rule.release is not None and rule.release.limits_from is not None:
        yield "Only what you have approved can leave. One approval covers many runs of a project."
        ceilings = rule.release.manifest(defaults=False)
        del ceilings["limitsFrom"]
        yield from (
            f"Whatever you approve, {name} is {json.dumps(value)}." for name, value in ceilings.items()
        )
    elif rule.release is not None:
        yield from release_words.describe(rule.release)
        yield from _release_details(rule.release)
    elif not masks and not has_trainer:
        yield "This rule filters nothing: arrays, metrics and error messages may leave."
        if rule.app_output is api.Effect.ALLOW:
            yield release_words.OUTPUT_LEAVES
    if masks:
        yield (
            f"Updates leave only with secure aggregation, in sums of at least {masks.known_members} known "
            "gates."
        )
    if rule.privacy and (attestation := rule.privacy.attestation):
        yield (
            "Updates go only to an attested aggregator, which must combine them with those of "
            f"{attestation.known_members} known gates, yours included."
        )
    if rule.limits and rule.limits.egress_bytes_per_day is not None:
        yield f"All its trainings together send at most {_size(rule.limits.egress_bytes_per_day)} a day."


def _release_details(terms: release.Release) -> Iterator[str]:
    """Yield the settings of an egress policy that the summary in a review omits."""
    if terms.epsilon:
        yield (
            f"The dataset must be private. A training spends at most epsilon {terms.epsilon} per "
            "person or row, as the dataset's spec.privacy.unit says."
        )
    if terms.integer_metrics:
        yield f"The values of {sentences.listed(terms.integer_metrics)} must be integers."
    if terms.replies_per_round:
        yield f"An approval covers {terms.replies_per_round:,} replies for each round that you reviewed."
    defaults = release.Release()
    if terms.reply_deadline_seconds != defaults.reply_deadline_seconds:
        yield f"An app that takes more than {terms.reply_deadline_seconds:,} s for a message has failed."
    if terms.metric_record != defaults.metric_record:
        yield f"Metrics leave in a record named {terms.metric_record}."
    for custom in terms.filters:
        if settings := ", ".join(f"{name}={value}" for name, value in custom.settings.items()):
            yield f"The filter {custom.name} has the settings {settings}."
