"""Decides whether a stored reply may leave after its route has changed. Pure.

The hub learns the outcome, so it follows from the two routes and the hub's message, and never from the
reply's values. A change to a field that this module does not know keeps the reply from leaving.

A reply is never filtered again. A second rounding would change its values, and an owner's new filter would
not see those that the first pass has clipped.
"""

from __future__ import annotations

import fractions

from edge_agent.gate import routes
from edge_agent.gate.filtering import reading
from edge_agent.gate.filtering import spool as spools
from edge_agent.gate.filters import replies
from edge_agent.policy.privacy import budget
from federation.api.owner_rules import release as api
from federation.policy import members
from federation.wire.encoding import codec

UNRELATED_TO_CONTENT = {
    "aggregator_address",
    "aggregator_server_name",
    "credential_directory",  # a resumed simulation has another one
    "rounds",
    "approved_replies",
    "approval",
    "allowance",
    "sharing",
    "egress_bytes_per_day",
    "egress_rule",
    "higher_limits",
    "attestation",
    "only_message_type",
    "data_revision",
    "idles",
}
"""Fields of a route that are no part of a reply's terms. Stored digests depend on this set."""

_NO_LIMITS = {"policy", "rule", "strategy", "sends_output"}
_COMPARED = {"release", "privacy", "masks", "examples", "run_config"}

_KNOWN_IN_RELEASE = {
    # `_has_allowed_values` compares these.
    *("arrays", "maximum_array_bytes", "maximum_replies", "replies_per_round", "minimum_examples"),
    *("metrics", "metric_names", "each_round_metrics", "integer_metrics", "metric_decimals"),
    *("clip_norm", "integer_clip_norm", "round_to", "filters"),
    "epsilon",  # it is in the route's privacy
    "reply_deadline_seconds",  # `may_leave` compares it
    "reply_interval_seconds",  # the reply waits for a tick of the new grid
    "limits_from",  # it limits nothing
}


def may_leave(
    old: routes.Route, new: routes.Route, entry: spools.Entry, message: codec.OutgoingMessage
) -> bool:
    """Whether `new` allows the reply to `message`, which was built under `old`."""
    before, after = old.release, new.release
    assert before is not None
    assert after is not None
    ignored = UNRELATED_TO_CONTENT | _NO_LIMITS | _COMPARED
    if (
        old.model_dump(exclude=ignored) != new.model_dump(exclude=ignored)
        or before.model_dump(exclude=_KNOWN_IN_RELEASE) != after.model_dump(exclude=_KNOWN_IN_RELEASE)
        or not _has_enough_noise(old.privacy, new.privacy)
        or not _has_enough_masks(old.masks, new.masks)
        or (new.masks is not None and old.run_config != new.run_config)
        or before.reply_deadline_seconds > after.reply_deadline_seconds
        or (before.minimum_examples or 0) < (after.minimum_examples or 0)  # the app's own count is gone
        or (new.examples or 0) < (after.minimum_examples or min(old.examples or 0, 1))
    ):
        return False
    if not entry.count:  # a step of secure aggregation, which has no values of the app
        return True
    return (
        entry.count <= min(after.maximum_replies, new.approved_replies or entry.count)
        and entry.count_in_approval <= (new.allowance or new.approved_replies or after.maximum_replies)
        and _has_allowed_values(before, after, entry, message, new.masks)
    )


def _has_enough_noise(old: budget.PrivateTraining | None, new: budget.PrivateTraining | None) -> bool:
    if old is None or new is None:
        return old is new
    # An owner who removes rows also corrects their number.
    compared = {"privacy", "allowance", "clip_norm", "trainer_persons"}
    return (
        old.model_dump(exclude=compared) == new.model_dump(exclude=compared)
        and old.privacy.model_dump(exclude={"epsilon"}) == new.privacy.model_dump(exclude={"epsilon"})
        and old.has_trainer == new.has_trainer
        and old.limit <= new.limit
        and old.allowance <= new.allowance
        and old.clip_norm <= new.clip_norm
    )


def _has_enough_masks(old: members.Masks | None, new: members.Masks | None) -> bool:
    if old is None or new is None:
        return old is new
    if new.known_keys is not None and (old.known_keys is None or {*old.known_keys} - {*new.known_keys}):
        return False
    return old.known_members >= new.known_members and (new.has_all_metrics or not old.has_all_metrics)


def _has_allowed_values(
    old: api.Release,
    new: api.Release,
    entry: spools.Entry,
    message: codec.OutgoingMessage,
    masks: members.Masks | None,
) -> bool:
    """Whether `new` allows every reply to this message that `old` has allowed."""
    try:
        before, after = (
            reading.read_request(
                message, release, examples=0, is_last_round=entry.is_last_round, filter_names=()
            )
            for release in (old, new)
        )
    except replies.Refused:
        return False
    arrays, metrics = {array.name for array in before.unchanged.arrays}, {*before.metric_names}
    has_allowed_arrays = not arrays or (
        arrays <= {array.name for array in after.unchanged.arrays}
        and _is_within(old.clip_norm, new.clip_norm)
        and _is_within(old.integer_norm, new.integer_norm)
        and _is_multiple(old.round_to, new.round_to)
    )
    allows_any_name = masks is not None and masks.has_all_metrics and bool(after.metric_names)
    has_allowed_metrics = not metrics or (
        (allows_any_name or metrics <= {*after.metric_names})
        and metrics & {*(new.integer_metrics or ())} <= {*(old.integer_metrics or ())}
        and old.metric_decimals <= new.metric_decimals
    )
    has_passed_filters = tuple(custom for custom in old.filters if custom in new.filters) == new.filters
    return has_allowed_arrays and has_allowed_metrics and has_passed_filters


def _is_within(old_norm: str | None, new_norm: str | None) -> bool:
    return new_norm is None or (old_norm is not None and float(old_norm) <= float(new_norm))


def _is_multiple(old_step: str | None, new_step: str | None) -> bool:
    if old_step is None or new_step is None:
        return new_step is None
    return fractions.Fraction(old_step) % fractions.Fraction(new_step) == 0
