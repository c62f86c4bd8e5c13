"""Answers an owner's questions: can rows of persons leave, what prevents it, and what must I trust? Pure."""

from __future__ import annotations

from edge_agent.policy import decision, private_data
from edge_agent.policy.privacy import accountant, budget
from federation.api import sentences
from federation.api.owner_rules import release_words

_MODEL = "Even an honest model can reveal something about an individual. Only a private dataset limits that."
_CODE = "the app's code and its packages"
_NEIGHBOURS = (
    "A malicious app can also signal records to another training on the same node, through load or, on a "
    "cluster, file locks. That training's rule then decides what leaves."
)


def summarise(allowed: decision.Allowed, *, dataset_bytes: int | None, examples: int | None) -> list[str]:
    """Return a few plain sentences. dataset_bytes, examples: None if the edge does not know them."""
    if allowed.privacy is not None:
        return _with_noise(allowed, allowed.privacy)
    release, masks = allowed.owners_release, allowed.masks
    if release is None and masks is None:
        return [
            "Raw records can leave this edge, because your rule does not filter what this app sends.",
            "The client stops undeclared lists and text, which prevents accidents but does not stop a "
            "malicious app. If the model has a fixed size, you can limit what leaves by adding an egress "
            "policy (`release`) to the rule.",
            f"You have to trust {_CODE}.",
        ]
    answer = ["Raw records can leave this edge if the app hides them in the numbers that it may send."]
    if release is not None:
        most_bytes = release_words.bytes_per_training(release, allowed.approved_replies)
        source, extent = "your rule lists", "this training"
        if allowed.allowance is not None:
            most_bytes = release_words.bytes_in_allowance(release, allowed.allowance)
            source, extent = "you approve", "all runs of this approval"
        answer.append(
            f"Your gate releases only the model's weights and the metrics that {source}: at most "
            f"{sentences.size(most_bytes)} in {extent}"
            f"{_compare_with_data(most_bytes, dataset_bytes, examples)}."
        )
    if masks is not None and not masks.is_demanded:
        answer.append(
            "Secure aggregation hides your updates in a sum, but the hub could invent the other edges in "
            "that sum."
        )
    elif masks is not None:
        answer.append(
            "Secure aggregation allows the hub to read your model updates only in a sum with those of "
            f"{masks.known_members - 1} or more edges that you know. Your metrics are not masked."
        )
    partners = "" if masks is None else ", and that the other edges do not all collude with the hub"
    return [*answer, f"You have to trust that {_CODE} do not hide records{partners}.", _NEIGHBOURS, _MODEL]


def _with_noise(allowed: decision.Allowed, terms: budget.PrivateTraining) -> list[str]:
    unit = terms.privacy.unit_name
    effect = (
        "Your gate adds noise to everything that leaves. An attacker who tries to tell two versions of one "
        f"{unit} apart is right at most {accountant.compute_best_guess(terms.allowance):.0%} of the time, "
        "compared with 50% for a coin toss."
    )
    if terms.has_trainer:
        answer = [
            f"No raw records can leave, as long as the app limits each {unit}'s influence.",
            effect,
            f"You have to trust that {_CODE} apply this limit, because the gate cannot check it.",
        ]
    else:
        answer = [
            "No raw records can leave in the replies, whatever the app computes.",
            effect,
            "You have to trust that the app does not signal in other ways, such as through the machine's "
            "load.",
        ]
    if not terms.privacy.has_persons:
        answer.append("The unit of privacy is the row, so a person with several rows is protected less.")
    if allowed.masks is None or not allowed.masks.is_demanded:
        return [*answer, _NEIGHBOURS]
    if terms.privacy.noise is None:
        answer.append(
            "Your gate adds all of the noise itself, even if all datasets have the same size. To share the "
            "noise with the edges that you know, set spec.privacy.noise: Shared in your EdgeDataset."
        )
    else:
        epsilon = accountant.compute_epsilon(terms.allowance, terms.delta)
        price = private_data.describe_shared_noise(epsilon, terms.privacy, allowed.masks.known_members)
        answer.append("The edges that you know may add part of the noise, so you have to trust them too.")
        answer.append(f"If they do, and {price}.")
    return [*answer, _NEIGHBOURS]


def _compare_with_data(most_bytes: int, dataset_bytes: int | None, examples: int | None) -> str:
    if dataset_bytes:
        dataset_size = f"the whole dataset ({sentences.size(dataset_bytes)})"
        if most_bytes >= dataset_bytes:
            return f". That is enough to hold {dataset_size}"
        return f". That is {max(most_bytes / dataset_bytes, 0.001):.1%} of {dataset_size}, or less"
    if examples:
        return (
            f". That is {sentences.size(-(-most_bytes // examples))} for each of your {examples:,} examples"
        )
    return ""
