"""`hanse audit`: shows, verifies and archives the audit log of an edge."""

from __future__ import annotations

import collections
import datetime as dt
import json
from collections.abc import Iterable
from pathlib import Path
from typing import Annotated, Any

import typer

from edge_agent.audit import verification
from federation.api import sentences
from federation.audit import events
from hanse.cli.common import groups, help_pages, options, output, times
from hanse.common.api_server import kube_api
from hanse.common.display import tables
from hanse.common.session.errors import Refused
from hanse.edge.audit import audit_logs, audit_sources

app = groups.group(
    "audit",
    "Show, verify, archive and report on an edge's audit log.",
    {"See what has left your edge": "hanse audit show"},
)

_TABLE_LINES = 50
_WIDE = ("DATASET", "APP", "SHA256", "FILTERS", "DETAILS")
_Place = Annotated[
    str,
    typer.Argument(
        metavar="[RUN|DIR|FILE]",
        help="A simulation, a log directory, or a file of log lines (default: the kubeconfig's edge).",
    ),
]
_Cluster = Annotated[
    str, typer.Option(metavar="NAME", help="Include only this edge of a simulation (default: all).")
]


@app.command("show", connects=True)
@help_pages.grouped({"Filters": "--cluster --training --event --since --tail --after"})
def show(
    place: _Place = "",
    cluster: _Cluster = "",
    training: Annotated[str, typer.Option(metavar="[NAMESPACE/]NAME", help="Show only this training.")] = "",
    kinds: Annotated[
        list[events.Kind] | None,
        typer.Option(
            "--event",
            case_sensitive=False,
            help="Show only this kind of event. Can be repeated.",
            metavar="KIND",
        ),
    ] = None,
    since: Annotated[float | None, times.option("Show only lines newer than this, such as 24h.")] = None,
    tail: Annotated[
        int | None,
        typer.Option(
            min=-1,
            max=10**9,
            metavar="N",
            help=f"Show only the last N lines, or all with -1 (default: {_TABLE_LINES} in a table).",
        ),
    ] = None,
    after: Annotated[
        int | None,
        typer.Option(min=0, max=2**53, metavar="LINE", help="Show only the lines after this line number."),
    ] = None,
    follow: Annotated[
        bool, typer.Option("--follow", "-f", help="Stream new lines until you press Ctrl-C.")
    ] = False,
    namespace: options.EdgeNamespace = kube_api.EDGE_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show each decision, and each message sent or stopped.

    This also works after `hanse leave`. `-o json` prints the signed lines unchanged, in OCSF 1.9 format, for
    an archive or a security tool. To continue after a restart, pass the last `metadata.sequence` that the
    tool stored to --after.

    Examples:
        # See what your gate stopped in the last day
        hanse audit show --event Stopped --since 24h
        # Read the log of a simulated edge
        hanse audit show hospitals --cluster zurich
    """
    session = options.session()
    selection: dict[str, Any] = {"training": training, "kinds": kinds or (), "since_seconds": since}
    if follow:
        if tail is not None:
            raise Refused("--follow and --tail exclude each other; choose the start with --after or --since")
        for entry, line in audit_logs.follow(
            session, place, cluster, namespace, after=after or 0, **selection
        ):
            _print_line(entry, line, form)
        return
    if tail is None:
        tail = -1 if form.is_document or after is not None else _TABLE_LINES
    with audit_sources.opened(session, place, cluster, namespace, after=max(0, (after or 0) - 1)) as sources:
        lines = audit_logs.lines(session, sources, after=after, **selection)
        if not form.is_document:
            _print_table(lines, tail, form, hidden=_WIDE if len(sources) > 1 else (*_WIDE, "CLUSTER"))
            return
        for entry, line in lines if tail < 0 else collections.deque(lines, tail):
            _print_line(entry, line, form)


@app.command("verify", connects=True)
def verify(
    place: _Place = "",
    cluster: _Cluster = "",
    key: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="The edge's public key (default: the published one, or the log's key.pub)."
        ),
    ] = None,
    head: Annotated[
        str,
        typer.Option(
            metavar="LINE:DIGEST",
            help="A head that this command printed earlier, which the log must contain.",
        ),
    ] = "",
    after: Annotated[
        str,
        typer.Option(
            metavar="LINE:DIGEST",
            help="The head of the previous part of an archive, which FILE must continue.",
        ),
    ] = "",
    namespace: options.EdgeNamespace = kube_api.EDGE_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Check the log for changed, removed or truncated lines.

    The exit code is 1 if there are any. An edge publishes the log's head and key in status.audit of its
    policies. Because the edge's administrator could replace both along with the log, keep the printed head
    somewhere else.

    Examples:
        # Verify an edge's log
        hanse audit verify --context zurich
        # Verify an archived log
        hanse audit verify audit.jsonl --key key.pub
    """
    session = options.session()
    earlier_head, previous_head = audit_logs.position_of(head), audit_logs.position_of(after, "--after")
    with audit_sources.opened(session, place, cluster, namespace) as sources:
        reports = audit_logs.verify(session, sources, key, earlier_head, previous_head)
    is_intact = not any(report["findings"] for report in reports)
    output.result(form, "\n".join(map(_describe, reports)), {"intact": is_intact, "logs": reports})
    if not is_intact:
        raise typer.Exit(output.FAILED)
    if not head and sources[0].published_head is None:
        output.note("no published head was compared; to rule out a cut or replaced log, add --head and --key")


@app.command("archive", connects=True)
def archive(
    directory: Annotated[
        Path, typer.Argument(metavar="DIR", help="A new directory, or the archive of an earlier run.")
    ],
    namespace: options.EdgeNamespace = kube_api.EDGE_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Move old lines of the log into a directory, to free disk space.

    The command verifies the log and copies its lines. It then removes them from the edge, except for the
    newest file. `hanse audit show`, `verify` and `report` read the directory.

    Examples:
        # Free the gate's volume
        hanse audit archive zurich-audit --context zurich
    """
    from hanse.edge.audit import archives  # it imports the agent, for which other commands do not wait

    archived = archives.archive(options.session(), namespace, directory)
    head = f"{archived.head.sequence}:sha256:{archived.head.fingerprint}"
    freed = f"freed {sentences.size(archived.removed_bytes)} on the edge"
    if not archived.removed_bytes:
        freed = "the edge has no old file to remove, so enlarge its volume if that is full"
    output.result(
        form,
        f"{directory} has the lines up to {archived.head.sequence}; {freed}; head {head}",
        {"directory": str(directory), "head": head, "removedBytes": archived.removed_bytes},
    )


@app.command("report", connects=True)
def report(
    place: _Place = "",
    cluster: _Cluster = "",
    since: Annotated[float | None, times.option("The period, such as 90d (default: the whole log).")] = None,
    to: Annotated[Path, typer.Option(metavar="FILE", help="The file to write.")] = Path("audit-report.html"),
    key: Annotated[
        Path | None, typer.Option(metavar="FILE", help="The edge's public key, as for `hanse audit verify`.")
    ] = None,
    after: Annotated[
        str,
        typer.Option(
            metavar="LINE:DIGEST", help="The head of the previous part, if FILE is part of an archive."
        ),
    ] = "",
    namespace: options.EdgeNamespace = kube_api.EDGE_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Write an HTML report on how your data was used.

    The report shows who used which data, for what purpose, under which rule and approval, and how much left
    the edge. The command also verifies the log. If the log is damaged, the report says so and the exit code
    is 1.

    Examples:
        # Report on the last quarter
        hanse audit report --since 90d --to first-quarter.html
    """
    from hanse.edge.audit import audit_reports  # other commands do not wait for its imports

    session = options.session()
    previous_head = audit_logs.position_of(after, "--after")
    with audit_sources.opened(session, place, cluster, namespace) as sources:
        is_intact = audit_reports.write(
            session, sources, to, since_seconds=since, key=key, after=previous_head
        )
    output.result(form, f"wrote {to}", {"file": str(to), "intact": is_intact})
    if not is_intact:
        output.print_error("the log is damaged; the report and `hanse audit verify` name the lines")
        raise typer.Exit(output.FAILED)


def _print_line(entry: events.Entry, line: bytes, form: output.Output) -> None:
    if form is output.Output.JSON:
        typer.echo(line.rstrip())
    elif form is output.Output.YAML:
        output.entry(form, json.loads(line))
    else:
        hidden = () if form is output.Output.WIDE else (*_WIDE, "CLUSTER")
        cells = {name: str(value).strip() for name, value in _row(entry).items() if value or value == 0}
        typer.echo("  ".join(f"{name.lower()}={text}" for name, text in cells.items() if name not in hidden))


def _print_table(
    lines: Iterable[audit_logs.Line], tail: int, form: output.Output, hidden: tuple[str, ...]
) -> None:
    last_entries: collections.deque[events.Entry] = collections.deque(maxlen=None if tail < 0 else tail)
    counts: collections.Counter[events.Kind] = collections.Counter()
    sent_bytes = content_bytes = 0
    for entry, _ in lines:
        last_entries.append(entry)
        counts[entry.event.kind] += 1
        if entry.event.kind is events.Kind.SENT:
            sent_bytes += entry.event.size_bytes or 0
            stated = audit_logs.read_content_bytes(entry.event)
            content_bytes += (entry.event.size_bytes or 0) if stated is None else stated
    output.listing(
        form, None, list(map(_row, last_entries)), "there is no such line in the audit log", hidden
    )
    if counts:
        totals = ", ".join(f"{count:,} {kind.lower()}" for kind, count in counts.most_common())
        hint = "; --tail -1 shows all lines" if len(last_entries) < counts.total() else ""
        content = f", {content_bytes:,} of them content from apps" if content_bytes != sent_bytes else ""
        output.note(f"{totals}; {sent_bytes:,} bytes were sent{content}{hint}")


def _row(entry: events.Entry) -> tables.Row:
    event = entry.event
    return {
        "TIME": f"{dt.datetime.fromtimestamp(entry.time_milliseconds // 1000, dt.UTC):%Y-%m-%dT%H:%M:%SZ}",
        "CLUSTER": entry.cluster,
        "LINE": entry.position.sequence,
        "EVENT": f"{event.kind} {event.message_type}",
        "TRAINING": event.training,
        "DATASET": event.dataset,
        "ROUND": event.round,
        "BYTES": event.size_bytes,
        "EXAMPLES": event.examples,
        "RULE": event.rule,
        "APP": event.app_digest,
        "SHA256": event.sha256,
        "FILTERS": ",".join(event.filters),
        "DETAILS": ",".join(f"{name}={text}" for name, text in event.details.items()),
        # These two come late, so that the earlier columns keep their places.
        "CONTENT": audit_logs.read_content_bytes(event),
        "DECIDED-BY": event.details.get("decided_by", ""),
        "MESSAGE": event.message or event.reason,
    }


def _describe(report: dict[str, Any]) -> str:
    messages = [finding["message"] for finding in report["findings"]]
    if len(messages) >= verification.MOST_FINDINGS:
        messages.append("later lines were not checked")
    intact = f"lines {report['firstLine']} to {report['lastLine']} are intact"
    if report["publishedLine"]:
        intact += ", and contain the published head"
    return "\n".join(f"{report['log']}: {text}" for text in messages or [f"{intact}; head {report['head']}"])
