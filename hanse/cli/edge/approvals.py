"""`hanse approve`: shows what a training asks of the data owner, and approves or rejects it."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Annotated, Any

import typer

from federation.api import sentences
from hanse.cli.common import help_pages, options, output, times
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import access
from hanse.edge.reviews import approvals, hidden_text
from hanse.installation import edge_manifests


@help_pages.grouped(
    {"Reviewing": "--show --save --decided", "Deciding": "--for --runs --reject --withdraw --request --yes"}
)
def approve(
    training: Annotated[
        str,
        typer.Argument(
            metavar="[NAMESPACE/NAME]", help="The training (default: list those that are waiting)."
        ),
    ] = "",
    show: Annotated[bool, typer.Option("--show", help="Only show the review.")] = False,
    save: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="Only show the review, and save the app's files to this directory."),
    ] = None,
    valid_seconds: Annotated[
        float | None,
        typer.Option(
            "--for",
            click_type=times.DURATION,
            help="Make the approval expire after this time, such as 30d (default: never).",
        ),
    ] = None,
    runs: Annotated[
        int | None,
        typer.Option(
            metavar="N", help="Let a project's approval suffice for only this many runs (default: 10)."
        ),
    ] = None,
    reject: Annotated[
        str | None, typer.Option(metavar="REASON", help="Reject the training. Its author sees the reason.")
    ] = None,
    withdraw: Annotated[
        bool, typer.Option("--withdraw", help="Remove its approvals and rejections, so that it waits again.")
    ] = False,
    request: Annotated[
        str,
        typer.Option(
            metavar="ID", help="Act only if the training is still waiting with the request that you reviewed."
        ),
    ] = "",
    decided: Annotated[bool, typer.Option("--decided", help="List past approvals and rejections.")] = False,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Approve without asking.")] = False,
    namespace: options.EdgeNamespace = edge_manifests.NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Review, approve or reject trainings at your edge.

    Run this with the edge's kubeconfig. An approval covers only the app and the runs that you reviewed.

    In a terminal, the command shows the review and asks you to confirm. Without a terminal, or with a pipe
    or a redirection, it requires --yes.

    Examples:
        # List the trainings that are waiting
        hanse approve
        # Save a training's code to read it
        hanse approve cardiology/hospitals --save review
        # Approve it for 30 days
        hanse approve cardiology/hospitals --for 30d
        # Withdraw your decision
        hanse approve cardiology/hospitals --withdraw
    """
    actions = {
        "--show" if save is None else "--save": show or save is not None,
        "--for" if runs is None else "--runs": valid_seconds is not None or runs is not None,
        "--reject": reject is not None,
        "--withdraw": withdraw,
        "--decided": decided,
    }
    chosen = [name for name, is_given in actions.items() if is_given]
    if request and (withdraw or decided):
        chosen.append("--request")
    if len(chosen) > 1:
        raise Refused(f"{sentences.listed(chosen)} exclude each other; pass only one of them")
    session = options.session()
    if decided:
        _list_verdicts(session, namespace, training, form)
        return
    if not training:
        if chosen or request:
            raise Refused(f"{(chosen or ['--request'])[0]} needs a training; pass it as NAMESPACE/NAME")
        _list_waiting(session, namespace, form)
        return
    kube_api.namespaced(training)
    if withdraw:
        names = access.run(session, namespace, approvals.withdraw, training)
        _report(form, training, "is no longer approved or rejected", names)
        return
    open_reviews = access.run(session, namespace, approvals.reviews, training, request)
    if show or save is not None:
        if form.is_document:
            output.show(form, [review.document() for review in open_reviews])
        else:
            typer.echo(_text(open_reviews))
        if save is not None:
            approvals.save_app(open_reviews, save)
            output.note(f"the app's files are in {save}")
    elif reject is not None:
        _report(
            form,
            training,
            "is rejected",
            access.run(session, namespace, approvals.reject, open_reviews, reject),
        )
    else:
        _ask(open_reviews, yes=yes)
        names = access.run(
            session, namespace, approvals.approve, open_reviews, valid_seconds=valid_seconds, runs=runs
        )
        _report(form, training, "is approved", names)


def _ask(open_reviews: Sequence[approvals.Review], *, yes: bool) -> None:
    """Return if the owner agrees. Raises: Refused.

    A question beside a pipe could be hidden, or take the keys that are meant for a pager.
    """
    if not output.is_set(output.QUIET):
        typer.echo(_text(open_reviews), err=True)
    terminals = [stream is not None and stream.isatty() for stream in (sys.stdin, sys.stdout, sys.stderr)]
    if yes:
        return
    if not any(terminals):
        raise Refused(
            "nothing was approved, because there is no terminal at which to ask you; read the review, and "
            "add --yes to approve"
        )
    if not all(terminals):
        raise Refused(
            "nothing was approved, because the command cannot prompt you while its input or output is "
            "redirected; add --show to read or save the review, or --yes to approve"
        )
    with contextlib.suppress(typer.Abort):  # the input has ended
        if typer.confirm(f"Approve {open_reviews[0].training}?", err=True):
            return
    raise Refused("nothing was approved")


def _report(form: output.Output, training: str, outcome: str, policies: list[str]) -> None:
    text = f"{training} {outcome} in EdgePolicy {', '.join(policies)}"
    output.result(form, text, {"training": training, "policies": policies})


def _list_waiting(session: Session, namespace: str, form: output.Output) -> None:
    documents = access.run(session, namespace, approvals.waiting)
    rows = [{"TRAINING": item["training"], "POLICY": item["policy"], **_columns(item)} for item in documents]
    output.listing(form, documents, rows, "no training is waiting for approval", wide=("REQUEST",))


def _list_verdicts(session: Session, namespace: str, training: str, form: output.Output) -> None:
    verdicts = access.run(session, namespace, approvals.decided)
    documents = [
        verdict
        for verdict in verdicts
        if training in ("", verdict["training"], verdict.get("terms", {}).get("project"))
    ]
    rows = [
        {
            "TRAINING": item["training"],
            "POLICY": item["policy"],
            "RESULT": "Expired" if item.get("expired") else item["result"],
            "APP": item["terms"]["appDigest"][:19] if "terms" in item else "any",
            "REPLIES LEFT": f"{item['remainingReplies']:,} of {item['replies']:,}"
            if "replies" in item
            else None,
            "BY": item.get("by"),
            "AT": item.get("at"),
            "EXPIRES": item.get("expires"),
            "REASON": item.get("reason"),
        }
        for item in documents
    ]
    output.listing(form, documents, rows, "there is no approval and no rejection")


def _columns(item: dict[str, Any]) -> dict[str, Any]:
    terms = item.get("terms", {})
    columns = {name.upper(): terms.get(name) for name in ("dataset", "creator", "purpose")}
    return columns | {"REQUEST": item.get("request")}


def _text(open_reviews: Sequence[approvals.Review]) -> str:
    return "\n".join(hidden_text.visible(line) for review in open_reviews for line in _lines(review))


def _lines(review: approvals.Review) -> Iterator[str]:
    yield f"{review.training} is waiting for approval in EdgePolicy {review.policy}"
    request = review.request
    answer = review.answer()
    yield from _section("In short", answer.summary)
    yield from _section("In detail", answer.details)
    yield from _section("Differences from the template", _as_code(review.template_difference()))
    yield "Requested training:"
    facts = {"Request": request.terms.id, "Use": request.terms.use, "Rule": request.rule}
    facts |= {part.label: value or f"({part.if_empty})" for part, value in review.parts()}
    if request.terms.creator:
        facts["Creator"] += " (unverified)"
    yield from (f"  {label + ':':<12}{value}" for label, value in facts.items())
    yield from _section("Signatures and reviews", request.signatures or ["none that your keys confirm"])
    yield from _section("What can leave, in figures", request.leaves)
    if (app := review.app) is not None:
        sizes = [f"{path} ({sentences.size(len(content))})" for path, content in app.files.items()]
        if review.has_known_code:
            sizes = [f"{len(sizes)} files, whose code is the template's"]
        yield from _section("Files (--save DIR writes them)", sizes)
        yield from _section("Bundled packages and files", app.packages() or ["none"])
        yield from _section("Who supplies the packages", review.origins)
        yield from _section("Lines that may not look like what they are", review.unusual_lines)
    if (last := review.baseline) is not None:
        changes = [f"{name}: {old!r} is now {new!r}" for name, (old, new) in review.changed_terms().items()]
        verdict = "approval" if last is review.last_approved else "rejection"
        title = (
            f"Changes since the {verdict} by {last.by or 'an unknown user'} at {last.at:%Y-%m-%d %H:%M %Z}"
        )
        yield from _section(
            title, [*(changes or ["none; it has expired or is used up"]), *_as_code(review.difference or ())]
        )
    yield from _section("Note", [sentences.sentence(gap) for gap in review.gaps])


def _as_code(lines: Sequence[str]) -> list[str]:
    return [hidden_text.visible(line, is_code=True) for line in lines]


def _section(title: str, lines: Sequence[str]) -> Iterator[str]:
    if lines:
        yield f"{title}:"
        yield from (f"  {line}" for line in lines)
