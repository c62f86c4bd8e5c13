"""Explains to an owner why the gate has stopped a reply, by the word in the audit log."""

from __future__ import annotations

_FAILED = (
    "Only your edge has the error text. Read the client's log, and decide what you tell the data scientist."
)
_MISFIT = "The gate lets only arrays with the hub's names and shapes leave. Read what the app returns."

EXPLANATIONS = {
    "AppFailed": f"The app raised an error. {_FAILED}",
    "ClientFailed": f"The client's process could not run. {_FAILED}",
    "DeadlineExceeded": "The app took longer than release.replyDeadlineSeconds of your rule allows.",
    "ReplyTooLarge": "The reply was far larger than the hub's message. It may contain data, so read the app.",
    "StateLost": "The client has lost the app's state, so its replies would change the model. Tell the data "
    "scientist, who can set spec.client.onStateLoss to Continue and retry the training.",
    "ReplyUnreadable": "The reply was malformed, so the gate could not filter it. Read the app.",
    "ArrayMissing": f"The reply lacked an array of the model. {_MISFIT}",
    "WrongShape": f"An array had another shape than the model's, so it may contain rows. {_MISFIT}",
    "NotFinite": "The reply had NaN or infinity. Usually the training has diverged, or a value is missing.",
    "TooFewExamples": (
        "The reply was about fewer examples than release.minimumExamples of your rule requires."
    ),
    "FilterStopped": "One of the filters in your rule refused the values. The gate's log has its text.",
    "FilterFailed": "One of the filters in your rule is missing or broken. Check the gate's image.",
    "MessageRefused": "Your rule allows no answer to this message. The hub reads the same cause.",
    "RuleChanged": "Your rule became stricter while the reply waited. Later replies follow the new rule.",
    "Withdrawn": "The hub no longer wanted the reply, as when a round ends without your edge.",
    "StepFailed": "The gate could not apply secure aggregation or noise, and sends nothing without them.",
    "GateFailed": "The gate itself had an error. Its log has the details.",
}
