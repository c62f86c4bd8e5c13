"""Shows what trainings ask of the data owner, and records approvals, rejections and withdrawals.

A verdict is about the terms of a `Review`, never about a name. So the hub gains nothing by changing a
training while its owner reads it.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from edge_agent.policy import behaviour, rules
from federation.api import sentences
from federation.api.owner_rules import approvals
from federation.api.policy import APPROVAL_ANNOTATION, EdgePolicy
from federation.apps import bundle, lock
from federation.apps import errors as app_errors
from federation.kube import client, errors
from hanse.apps.analytics import template_promises
from hanse.common.session.errors import Refused
from hanse.edge import access
from hanse.edge.reviews import app_reviews, hidden_text, known_templates, wheel_origins

MAXIMUM_VALID_SECONDS = 3650 * 86_400

_HIDDEN_SETTINGS = (
    "the run config is too long to show, so it can hide settings. A review shows "
    f"{approvals.MAXIMUM_WHOLE_RUN_CONFIG_CHARACTERS:,} characters, for {approvals.MOST_WHOLE_RUN_CONFIGS} "
    "long requests at a time. Ask for a shorter one, or decide on others first"
)
_LACKS_KEYS = (
    "It can start only after you have stored the keys of the other edges' gates with `hanse gate trust`."
)

_STATEMENT_LABELS = {
    "arrays": "arrays that leave",
    "arrayBytes": "bytes of arrays in a reply",
    "repliesPerRound": "replies in a round",
    "otherReplies": "further replies",
    "metricNames": "metrics that leave",
    "lastRoundMetrics": "metrics that leave only at the end",
    "integerMetrics": "metrics that are integers",
    "metricDecimals": "decimals of metrics",
    "replyDeadlineSeconds": "seconds for a reply",
    "choices": "varied choices",
    "ranges": "varied ranges",
}
_KEPT_APPROVALS = 8
"""Of one project. An earlier one serves only the runs that began under it."""

_Verdicts = Sequence[approvals.Verdict]


@dataclasses.dataclass(frozen=True)
class Review:
    """What a training asks for. All texts except `policy` can come from the hub.

    app: None if the edge does not have the app's code; `gaps` then says why.
    last_approved: the latest approval under this name or in its project, even if it has expired.
    last_rejected: the latest rejection, if it is later than that.
    approved_app, difference: the app of `baseline`, and a unified diff from it; None if an app is missing.
    gaps: sentences about what cannot be shown.
    origins: sentences about who supplies the app's packages.
    template: the template of Hanse from which the app was made, if any.
    unusual_lines: see `hidden_text.lines_to_look_at`.
    """

    training: str
    policy: str
    request: approvals.ApprovalRequest
    app: app_reviews.App | None = None
    last_approved: approvals.Verdict | None = None
    approved_app: app_reviews.App | None = None
    difference: tuple[str, ...] | None = None
    gaps: tuple[str, ...] = ()
    origins: tuple[str, ...] = ()
    template: known_templates.Match | None = None
    unusual_lines: tuple[str, ...] = ()
    last_rejected: approvals.Verdict | None = None

    @property
    def baseline(self) -> approvals.Verdict | None:
        """The verdict with which the request is compared. A rejected app may not have been read in full."""
        return self.last_approved or self.last_rejected

    @property
    def hides_settings(self) -> bool:
        return approvals.is_cut(self.request.shown_terms.run_config)

    def answer(self) -> template_promises.Answer:
        """Return the plain sentences with which a review begins."""
        summary = [f"Warning: {_HIDDEN_SETTINGS}."] if self.hides_settings else []
        if (rejected := self.last_rejected) and rejected.terms.app_digest != self.request.terms.app_digest:
            summary.append(
                f"You have rejected an earlier version: {sentences.sentence(rejected.reason or '')}"
            )
        summary += self.request.warnings or ()
        of_template = template_promises.Answer([])
        if self.template is not None and self.app is not None:
            has_other_code = bool(self.request.terms.image or self.app.packages())
            of_template = self.template.describe(has_other_code=has_other_code, request=self.request)
        summary += of_template.summary
        # The agent's answer is about any app. The details of a template say what this one sends.
        if not of_template.details:
            summary += self.request.answer
        if self.app is not None:
            summary += self.app.describe_declared_records(is_template=bool(of_template.details))
            summary += self.app.describe_start()
        if self.template is None or not self.template.obeys_columns:
            summary += template_promises.describe_unbound(self.request)
        summary.append(_describe_asker(self.request.terms))
        if self.request.lacks_keys:
            summary.append(_LACKS_KEYS)
        return template_promises.Answer(summary, of_template.details)

    @property
    def has_known_code(self) -> bool:
        """Whether the app's modules are those of a template, so that its owner need not read them."""
        return self.template is not None and not self.template.changed_code

    def template_difference(self) -> list[str]:
        """Return a unified diff from the template to the app."""
        files = app_reviews.changed_files(self.template.template, self.template.app) if self.template else ()
        return [
            line for path, hunks in files for line in (f"--- template/{path}", f"+++ asked/{path}", *hunks)
        ]

    def parts(self) -> list[tuple[behaviour.Part, str]]:
        """Return what an approval would cover."""
        return behaviour.list_shown_parts(self.request.shown_terms)

    def changed_terms(self) -> dict[str, tuple[Any, Any]]:
        """Return the approved and the asked value of each term that has changed, by its name in JSON."""
        if self.baseline is None:
            return {}
        before, after = self.baseline.terms.manifest(), self.request.terms.manifest()
        of_statement = _compare_statements(before.pop("statement", {}), after.pop("statement", {}))
        values = {name: (before.get(name, ""), after.get(name, "")) for name in after | before} | of_statement
        return {name: (old, new) for name, (old, new) in values.items() if old != new}

    def document(self) -> dict[str, Any]:
        document: dict[str, Any] = {"training": self.training, "policy": self.policy}
        document |= {"request": self.request.terms.id, **self.request.manifest()}
        document |= self.answer().document()
        if self.template is not None:
            changed, difference = list(self.template.changed_code), self.template_difference()
            document["template"] = {
                "name": self.template.name,
                "changedCode": changed,
                "difference": difference,
            }
        if self.app is not None:
            sizes = {path: len(content) for path, content in self.app.files.items()}
            document |= {"files": sizes, "packages": self.app.packages()}
            document |= {"origins": list(self.origins), "unusualLines": list(self.unusual_lines)}
        if self.last_approved is not None:
            changes = None if self.difference is None else list(self.difference)
            document |= {"lastApproved": self.last_approved.manifest(), "difference": changes}
        return document | {"gaps": list(self.gaps)}


def _compare_statements(before: dict[str, Any], after: dict[str, Any]) -> dict[str, tuple[Any, Any]]:
    """Return the changes in what may leave. Of a list, only the added and the removed entries are shown."""
    sizes = [statement.get("sharedModel", {}).get("maximumBytes", "") for statement in (before, after)]
    changes: dict[str, tuple[Any, Any]] = {"bytes of a model that the edge keeps": (sizes[0], sizes[1])}
    for name, label in _STATEMENT_LABELS.items():
        old, new = before.get(name, ""), after.get(name, "")
        if isinstance(old, list) and isinstance(new, list):
            removed, added = (
                ", ".join(
                    item if isinstance(item, str) else json.dumps(item)
                    for item in items
                    if item not in others
                )
                for items, others in ((old, new), (new, old))
            )
            old = f"with {removed}" if removed else added and f"without {added}"
            new = f"with {added}" if added else removed and f"without {removed}"
        changes[label] = old, new
    return changes


def _describe_asker(terms: approvals.Terms) -> str:
    team = terms.training.partition("/")[0]
    who = f"{terms.creator}, team {team}" if terms.creator else f"team {team}"
    why = f"“{terms.purpose}” (unverified)" if terms.purpose else "not stated"
    return hidden_text.visible(f"Requested by: {who} (unverified). Purpose: {why}.")


# ---- reading ----


async def waiting(edge: access.Edge) -> list[dict[str, Any]]:
    """Return `training` and `policy` of each training that waits, and its `request` and `terms` if known."""
    return waiting_in(await edge.objects(access.POLICY))


def waiting_in(policies: Sequence[client.Object]) -> list[dict[str, Any]]:
    return [
        {"training": name, "policy": policy["metadata"]["name"]}
        | ({} if request is None else {"request": request.terms.id, "terms": request.terms.manifest()})
        for policy in policies
        for name, request in _waiting(policy)
    ]


async def decided(edge: access.Edge) -> list[dict[str, Any]]:
    """Return each approval and rejection. An approval by name, as 0.2.0 has stored it, has no `terms`."""
    return decided_in(await edge.objects(access.POLICY))


def decided_in(policies: Sequence[client.Object]) -> list[dict[str, Any]]:
    now, rows = dt.datetime.now(dt.UTC), []
    for policy in policies:
        place = {"policy": policy["metadata"]["name"]}
        rows += [{"training": name, **place, "result": "Approved"} for name in _names(policy)]
        allowances = {item["project"]: item for item in (policy.get("status") or {}).get("allowances") or ()}
        latest = approvals.list_latest(_verdicts(policy))
        rows += [
            {"training": verdict.terms.training, **place, "request": verdict.terms.id}
            | verdict.manifest()
            | {"expired": verdict.has_expired(now)}
            | (allowances.get(verdict.terms.project, {}) if verdict in latest else {})
            for verdict in _verdicts(policy)
        ]
    return rows


async def reviews(edge: access.Edge, training: str, request_id: str = "") -> list[Review]:
    """Return what waits under this name: the training, or a use of its model. Raises: Refused.

    request_id: only the request with this id.
    """
    policies = await edge.objects(access.POLICY)
    everything = [(name, policy, request) for policy in policies for name, request in _waiting(policy)]
    asking = [(policy, request) for name, policy, request in everything if name == training]
    if not asking:
        choices = ", ".join(sorted({name for name, _, _ in everything}))
        raise Refused(
            f"{training} does not wait for an approval in namespace {edge.namespace}; "
            + (f"these do: {choices}" if choices else "no training does")
        )
    described = [(policy, request) for policy, request in asking if request is not None]
    if len(described) < len(asking):
        raise Refused(
            f"the agent describes only {approvals.MOST_REQUESTS} of the trainings that wait, and "
            f"{training} is not among them; approve or reject others first"
        )
    if request_id:
        described = [(policy, request) for policy, request in described if request.terms.id == request_id]
        if not described:
            raise Refused(f"{training} does not wait with the request {request_id}; review it again")
    projects = {request.terms.project for _, request in described} - {None}
    earlier = [
        verdict
        for policy in policies
        for verdict in _verdicts(policy)
        if verdict.terms.training == training or verdict.terms.project in projects
    ]
    earlier.sort(key=lambda verdict: verdict.at)
    last_approved = next(
        (each for each in reversed(earlier) if each.result is approvals.Result.APPROVED), None
    )
    last_rejected = earlier[-1] if earlier and earlier[-1] is not last_approved else None
    return [
        await _with_apps(
            edge,
            Review(
                training,
                policy["metadata"]["name"],
                request,
                None,
                last_approved,
                last_rejected=last_rejected,
            ),
            policy,
        )
        for policy, request in described
    ]


def save_app(open_reviews: Sequence[Review], directory: Path) -> None:
    """Write the files of the app that waits into a new or empty directory. Raises: Refused."""
    review, *others = open_reviews
    if others:
        raise Refused(f"{review.training} waits with {len(open_reviews)} requests; choose one with --request")
    if review.app is None:
        raise Refused(f"the app cannot be saved: {review.gaps[0]}")
    try:
        if directory.exists() and any(directory.iterdir()):
            raise Refused(f"{directory} is not empty; choose a new directory")
        directory.mkdir(parents=True, exist_ok=True)
        bundle.unpack(review.app.archive, directory)
    except (OSError, app_errors.AppError) as error:
        raise Refused(f"the app cannot be saved in {directory}: {error}") from error


async def _with_apps(edge: access.Edge, review: Review, policy: client.Object) -> Review:
    request, terms = review.request, review.request.shown_terms
    app, gap = await _app(edge, terms.app_digest)
    gaps, before, difference = [gap] if gap else [], None, None
    if app is not None and review.baseline is not None:
        before, _ = await _app(edge, review.baseline.terms.app_digest)
        if before is None:
            gaps.append("the edge does not have the app that was last reviewed, so the code is not compared")
        else:
            difference = await asyncio.to_thread(tuple, app_reviews.difference(before, app))
    if app is not None:
        gaps += app.describe_other_encodings()
        unusual_lines = await asyncio.to_thread(hidden_text.lines_to_look_at, app.files)
        origins = await asyncio.to_thread(_origins, app, request, policy)
        template = await asyncio.to_thread(known_templates.closest, app)
        review = dataclasses.replace(
            review, origins=origins, template=template, unusual_lines=tuple(unusual_lines)
        )
    if terms.image and "@sha256:" not in terms.image:
        gaps.append("the image is not pinned by digest, so its code can change after an approval")
    if cut := [name for name, value in terms.manifest().items() if approvals.is_cut(str(value))]:
        gaps.append(f"only the beginning of {sentences.listed(cut)} is shown; an approval covers all of it")
    return dataclasses.replace(review, app=app, approved_app=before, difference=difference, gaps=tuple(gaps))


def _origins(
    app: app_reviews.App, request: approvals.ApprovalRequest, policy: client.Object
) -> tuple[str, ...]:
    hub_wheels = None  # if this `hanse` cannot read the rule, it promises nothing
    with contextlib.suppress(ValueError, KeyError):
        owners = EdgePolicy.model_validate({"metadata": {"name": "owner"}, "spec": policy["spec"]})
        hub_wheels = {rule.name: rule.hub_wheels for rule in rules.read(owners)}[request.rule]
    try:
        return tuple(wheel_origins.describe(lock.parse(app.files.get(lock.FILE, b"")), request, hub_wheels))
    except app_errors.AppError:  # `App.packages` says so
        return ()


async def _app(edge: access.Edge, digest: str) -> tuple[app_reviews.App | None, str]:
    """Return the app, or why it cannot be shown."""
    if not digest:
        return None, "the app is installed in an image, so the edge cannot show its code"
    try:
        app = await edge.app(digest)
    except errors.Forbidden:
        return None, (
            f"you may not read ConfigMaps in namespace {edge.namespace}, which hold the app's code; ask the "
            "cluster's administrator for the role `view` there"
        )
    except app_errors.AppError as error:
        return None, f"the app cannot be read: {error}"
    return app, "" if app else "the agent has not stored the app's code; try again soon, or read its log"


def _waiting(policy: client.Object) -> list[tuple[str, approvals.ApprovalRequest | None]]:
    """Return what waits. The agent updates the status shortly after a verdict."""
    status, now = policy.get("status") or {}, dt.datetime.now(dt.UTC)
    try:
        requests = [approvals.ApprovalRequest.model_validate(item) for item in status.get("requests") or ()]
    except ValueError as error:
        raise Refused("this edge's agent is newer than this `hanse`; upgrade `hanse`") from error
    # The agent asks again before the approval of a served model expires, so that the model keeps serving.
    settled = [
        verdict
        for verdict in _verdicts(policy)
        if not verdict.has_expired(now)
        and not (verdict.terms.use is approvals.Use.SERVICE and verdict.expires_soon(now))
    ]
    described = {request.terms.training for request in requests}
    entries: list[tuple[str, approvals.ApprovalRequest | None]] = [
        (request.terms.training, request)
        for request in requests
        if not any(
            verdict.terms == request.terms and (request.renews is None or verdict.at > request.renews)
            for verdict in settled
        )
    ]
    entries += [(name, None) for name in status.get("awaitingApproval") or () if name not in described]
    return [(name, request) for name, request in entries if name not in _names(policy)]


def _annotation(policy: client.Object, name: str) -> str:
    return str((policy["metadata"].get("annotations") or {}).get(name, ""))


def _names(policy: client.Object) -> list[str]:
    return approvals.names_in(_annotation(policy, APPROVAL_ANNOTATION))


def _verdicts(policy: client.Object) -> _Verdicts:
    try:
        return approvals.verdicts_in(_annotation(policy, approvals.ANNOTATION))
    except ValueError as error:
        raise Refused(f"EdgePolicy {policy['metadata']['name']}: {error}; fix or remove it") from error


# ---- deciding ----


async def approve(
    edge: access.Edge,
    open_reviews: Sequence[Review],
    *,
    valid_seconds: float | None = None,
    runs: int | None = None,
) -> list[str]:
    """Approve exactly what was reviewed, and return the names of the policies. Raises: Refused, Failed.

    valid_seconds: after this time the training waits again; None: never.
    runs: for how many runs the approval of a project suffices; None: as many as the review says.
    """
    for review in open_reviews:
        if runs is not None and not 1 <= runs <= (review.request.runs or 1):
            raise Refused(
                f"nothing was approved, because this request is for at most {review.request.runs or 1} "
                f"{'runs' if (review.request.runs or 1) > 1 else 'run'}; pass a number from 1 to that, or "
                "none"
            )
        # Owners judge a template by its settings.
        if review.hides_settings and review.template:
            raise Refused(f"nothing was approved, because {_HIDDEN_SETTINGS}")
    expires = None
    if valid_seconds is not None:
        if not 1 <= valid_seconds <= MAXIMUM_VALID_SECONDS:
            raise Refused("an approval can be valid for 1 second to 3650 days, or without an end")
        expires = _now() + dt.timedelta(seconds=round(valid_seconds))
    return await _record(edge, open_reviews, runs=runs, result=approvals.Result.APPROVED, expires=expires)


async def reject(edge: access.Edge, open_reviews: Sequence[Review], reason: str) -> list[str]:
    """Like `approve`. The data scientist reads the reason in the training's status."""
    reason = " ".join(reason.split())
    if not 0 < len(reason) <= approvals.MAXIMUM_REASON_CHARACTERS or not reason.isprintable():
        raise Refused(
            f"a rejection needs a reason of 1 to {approvals.MAXIMUM_REASON_CHARACTERS} printable characters"
        )
    names = await _record(edge, open_reviews, result=approvals.Result.REJECTED, reason=reason)
    for rule in sorted({review.request.automatic_rule for review in open_reviews} - {""}):
        edge.session.note(
            f"rule {rule} allows this training at other times without an approval; the rejection stops only "
            "this version, so add a rule that denies the training"
        )
    return names


async def withdraw(edge: access.Edge, training: str) -> list[str]:
    """Remove all approvals and rejections of a training, and return the names of the policies that had one.

    Its client ends, and it waits again. Raises: Refused, Failed.
    """

    def remainder(policy: client.Object) -> dict[str, str]:
        others = list_unaffected(_verdicts(policy), training)
        return {
            APPROVAL_ANNOTATION: ",".join(name for name in _names(policy) if name != training),
            approvals.ANNOTATION: approvals.annotation_of(others) if others else "",
        }

    names = sorted(
        policy["metadata"]["name"]
        for policy in await edge.objects(access.POLICY)
        if training in _names(policy)
        or len(list_unaffected(_verdicts(policy), training)) < len(_verdicts(policy))
    )
    if not names:
        raise Refused(f"{training} has neither an approval nor a rejection in namespace {edge.namespace}")
    for name in names:
        await edge.annotate_policy(name, remainder)
    return names


def list_unaffected(verdicts: _Verdicts, training: str) -> list[approvals.Verdict]:
    """Return what remains after a withdrawal.

    The approvals of the training's project all go, because an earlier one would otherwise hold again. They
    stay only if the training has nothing but rejections, whose removal then ends their suspension.
    """
    of_training = [verdict for verdict in verdicts if verdict.terms.training == training]
    projects = {
        verdict.terms.project for verdict in of_training if verdict.result is approvals.Result.APPROVED
    }
    if not of_training:  # it has run under the approval of another name
        named = {verdict.terms.project or "" for verdict in verdicts}
        projects = {
            max((name for name in named if approvals.is_in_project(training, name)), key=len, default="")
        }
    return [
        verdict
        for verdict in verdicts
        if verdict not in of_training
        and not (
            verdict.result is approvals.Result.APPROVED
            and verdict.terms.project
            and verdict.terms.project in projects
        )
    ]


def _now() -> dt.datetime:
    return dt.datetime.now(dt.UTC).replace(microsecond=0)


async def _record(
    edge: access.Edge, open_reviews: Sequence[Review], runs: int | None = None, **fields: Any
) -> list[str]:
    fields |= {"by": approvals.bounded(await edge.user())}
    for review in open_reviews:

        def extended(policy: client.Object, review: Review = review) -> dict[str, str]:
            request, earlier = review.request, _verdicts(policy)
            related = [
                verdict
                for verdict in earlier
                if verdict.terms == request.terms
                or (request.terms.project and verdict.terms.project == request.terms.project)
            ]
            # Its time tells a verdict from those before, and gives an approval a count of its own.
            at = max([_now(), *(verdict.at + dt.timedelta(seconds=1) for verdict in related)])
            verdict = approvals.Verdict(terms=request.terms, at=at, **fields)
            # Without a project's latest approval, the one before it would hold again.
            replaced = [
                other
                for other in related
                if other.terms == request.terms
                and (not other.terms.project or other.result is verdict.result)
            ]
            if request.terms.project and verdict.result is approvals.Result.APPROVED:
                verdict = verdict.model_copy(update={"runs": runs or request.runs, "ledger": request.ledger})
                replaced = [other for other in related if other.result is verdict.result][
                    : 1 - _KEPT_APPROVALS
                ]
            others = [other for other in earlier if other not in replaced]
            text = approvals.annotation_of([*others, verdict])
            if len(text) > approvals.MAXIMUM_ANNOTATION_BYTES:
                raise Refused(
                    f"EdgePolicy {review.policy} cannot hold more than its {len(others)} verdicts; remove "
                    "those of finished trainings with `hanse approve NAMESPACE/NAME --withdraw`"
                )
            return {approvals.ANNOTATION: text}

        await edge.annotate_policy(review.policy, extended)
    return list(dict.fromkeys(review.policy for review in open_reviews))
