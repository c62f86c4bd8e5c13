"""The handler of a route with a `release`: turns each message of the hub into at most one reply.

    1. The message is stored and counted.
    2. Copies of the app answer it, and each answer is filtered.
    3. The answers are combined and encoded (`steps`), and the reply is stored. Its bytes are now final.
    4. At the next tick of the time grid, the reply is counted, audited and sent.

Hub and app may collude. So the hub must see no effect of steps 2 and 3 before the tick: no frame and no hold.
A stopped reply is audited at once, because the training may end before the tick. A restarted gate continues
after the last stored step, and starts the message's clock again.

On a private dataset, the hub must not decide how long a copy may work: it would learn whether one person
makes the copy late. So there, the time counts from the start of step 2, no goodbye reaches a copy, and a
withdrawal takes effect only after step 3. Otherwise the next message would find the copy still busy.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import hashlib
import pathlib
import threading
from collections.abc import Sequence

from edge_agent.audit import writer
from edge_agent.gate import data_changes, holds, routes, sessions, shared_models
from edge_agent.gate.filtering import (
    approval_counts,
    client_side,
    drafts,
    findings,
    hub_side,
    message_files,
    reading,
    rule_changes,
    state_watch,
    waiting,
)
from edge_agent.gate.filtering import spool as spools
from edge_agent.gate.filtering import steps as step_types
from edge_agent.gate.filters import chain, replies
from federation.api.owner_rules import release as api
from federation.audit import events
from federation.system import durable, paused_clock, paused_deadlines, strict_paths, tasks
from federation.telemetry import logs
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec
from federation.wire.streams import outbox

_log = logs.get_logger(__name__)

DISK_RETRY_SECONDS = 5.0
POLL_SECONDS = 0.1


class Filtering:
    """A `sessions.RouteHandler`."""

    def __init__(
        self,
        outlet: sessions.Outlet,
        release: api.Release,
        steps: step_types.Steps | None = None,
        copies: int = 1,
        *,
        takes_messages: bool = True,
    ) -> None:
        self._outlet, self._route, self._release = outlet, outlet.route, release
        self._steps = steps or step_types.Steps()
        self._is_private = self._route.privacy is not None
        self._terms = _digest(self._route)
        self._earlier_terms = _digest(self._route, but="credential_directory")
        """The same terms, as version 0.5.0 has stored them with a reply."""
        self._spool = spools.Spool(outlet.directory / routes.SPOOL)
        self._is_open, self._has_client = asyncio.Event(), asyncio.Event()
        mark = routes.locate_failure_mark(outlet.state_directory, self._route.name)
        self._copies = [
            client_side.ClientSide(copy, self._spool, mark, self._has_client.set, outlet.activity.on_frame)
            for copy in range(copies)
        ]
        outlet.activity.set_has_message(False)
        self._hub = hub_side.HubSide(
            outlet.upstream,
            self._spool,
            greet=self._steps.greet,
            on_message=self._take_new_messages,
            on_settled=self._close,
            on_goodbye=self._end_clients,
            takes_messages=takes_messages,
            bandwidth=outlet.bandwidth,
        )
        self._tasks = asyncio.TaskGroup()
        self._answering: dict[str, asyncio.Task[None]] = {}
        self._turn = asyncio.Lock()
        self._in_turn: str | None = None
        """The message on which the copies of a private dataset work."""
        self._withdrawn_in_turn: set[str] = set()
        self._unaudited_stops: dict[str, findings.Findings] = {}
        """By message: the stopped replies of a private dataset's copies. They share the line of the sum."""
        self._auditing = threading.Lock()

    async def run(self) -> None:
        source = f"{self._route.dataset} {self._route.app_digest} {len(self._copies)}"
        try:
            await waiting.run_in_thread(self._spool.open, source)
            await waiting.run_in_thread(self._record_route)
            self._is_open.set()
            async with self._tasks:
                await self._take_new_messages()
                await self._await_first_client()
                await self._hub.run()
        except* (OSError, writer.AuditError):
            self._outlet.holds.show(holds.NO_DISK)
            await asyncio.sleep(DISK_RETRY_SECONDS)
            raise

    def _record_route(self) -> None:
        """Replace the last route on the disk. Replies that were built under it keep a copy."""
        file = routes.locate_last_filtered(self._outlet.state_directory, self._route.name)
        with contextlib.suppress(FileNotFoundError, ValueError):  # such replies then stay
            earlier = routes.Route.model_validate_json(text := file.read_text("utf-8"))
            for entry in self._spool.entries.values():
                if entry.terms == _digest(earlier) != self._terms:
                    self._spool.mark(entry.message_id, earlier_route=text)
        durable.replace(file, self._route.model_dump_json(by_alias=True, exclude_none=True).encode(), 0o600)

    async def finish(self) -> None:
        """Run until no message is open. This needs `takes_messages=False`."""

        async def until_settled() -> None:
            await self._is_open.wait()
            while self._spool.entries:  # noqa: ASYNC110  (threads change them)
                await asyncio.sleep(POLL_SECONDS)

        await tasks.together(self.run(), until_settled())
        await waiting.run_in_thread(self._spool.end)

    async def serve(self, client: sessions.ClientCall) -> None:
        if client.copy >= len(self._copies):
            raise sessions.Interrupted("the gate has no route for this copy of the client")
        await self._is_open.wait()
        try:
            await self._copies[client.copy].serve(client)
        finally:
            self._outlet.activity.on_client_gone()

    async def _await_first_client(self) -> None:
        """Keep the first round from starting while an image is pulled. This is timed like a reply."""
        if self._steps.waits_for_client and not self._spool.has_begun:
            began_at = asyncio.get_running_loop().time()
            settled = tasks.together(self._has_client.wait(), self._copies[0].until_given_up())
            with self._outlet.activity.asking():  # an earlier gate may have seen the client stop
                await tasks.at_most(self._release.reply_deadline_seconds, settled)
            await waiting.await_tick(began_at, self._release.reply_interval_seconds)
            await waiting.run_in_thread(self._spool.begin)

    def _end_clients(self, goodbye: pb.Goodbye) -> None:
        for copy in () if self._is_private else self._copies:
            copy.end(goodbye)

    async def _close(self, message_id: str) -> None:
        if message_id == self._in_turn or message_id in self._withdrawn_in_turn:
            self._withdrawn_in_turn.add(message_id)
            return
        if (answering := self._answering.get(message_id)) is not None:
            answering.cancel()
        await self._remove(message_id)

    async def _remove(self, message_id: str) -> None:
        self._withdraw(message_id)
        self._unaudited_stops.pop(message_id, None)

        def close() -> None:
            with self._auditing:
                entry = self._spool.entries.get(message_id)
                if (
                    entry and entry.count and not (entry.is_audited or entry.is_cleared)
                ):  # the app may have run
                    self._audit_unsent(entry, entry.findings.merge(findings.WITHDRAWN))
                self._spool.close(message_id)

        await waiting.run_in_thread(close)
        self._answering.pop(message_id, None)
        self._withdrawn_in_turn.discard(message_id)

    def _audit_unsent(self, entry: spools.Entry, for_audit: findings.Findings) -> None:
        header = message_files.read(self._spool.message_path(entry)).header
        self._outlet.audit.append(
            dataclasses.replace(
                self._make_event(header, events.Kind.STOPPED),
                reason=for_audit.reason,
                message=for_audit.message,
                details={"message_id": outbox.reply_id(entry.message_id), **for_audit.details},
            )
        )

    def _withdraw(self, message_id: str) -> None:
        self._outlet.activity.on_withdrawn(message_id)
        for copy in self._copies:
            # The owner's limit, because the hub must not decide how long a copy may work.
            copy.withdraw(message_id, hang_seconds=2.0 * self._release.reply_deadline_seconds)

    # -- step 1 ----------------------------------------------------------------------------------------------

    async def _take_new_messages(self) -> None:
        for message_id, entry in self._spool.entries.items():
            if message_id not in self._answering and message_id in self._spool.entries:
                began_at = asyncio.get_running_loop().time()
                message = await waiting.run_in_thread(self._take, entry)
                answering = self._answer(self._spool.entries[message_id], message, began_at)
                self._answering[message_id] = self._tasks.create_task(answering)

    def _take(self, entry: spools.Entry) -> codec.OutgoingMessage:
        """Read a message. Store its reply if that needs no copy, and otherwise count it."""
        message = message_files.read(self._spool.message_path(entry))
        try:
            if strict_paths.exists(self._spool.reply_path(entry)):
                if not self._may_leave(entry, message):
                    raise replies.Refused(
                        "the edge's owner changed the rule while the reply waited", replies.Cause.RULE_CHANGED
                    )
            elif (draft := self._steps.answer(message)) is not None:
                self._store(entry, draft, findings.Findings())
            else:
                revision = self._route.data_revision or 0
                self._spool.count(message.header, self._route.rounds, self._count_in_approval, revision)
        except Exception as error:
            self._store_stopped(entry, message, error, findings.Findings())
        return message

    def _may_leave(self, entry: spools.Entry, message: codec.OutgoingMessage) -> bool:
        """Whether today's rule allows a stored reply."""
        if entry.terms in (self._terms, self._earlier_terms):
            return True
        if not entry.earlier_route:
            return False
        earlier = routes.Route.model_validate_json(entry.earlier_route)
        return rule_changes.may_leave(earlier, self._route, entry, message)

    def _count_in_approval(self, count: int) -> int:
        if self._route.approval is None:
            return 0
        if self._route.allowance is not None:
            if count > (self._route.approved_replies or 0):
                return 0  # it gets no reply, and must not take one that another run was promised
            count = 0  # what the run has sent under an earlier approval has counted there
        return approval_counts.count_message(self._outlet.state_directory, self._route.approval, count)

    # -- steps 2 and 3 ---------------------------------------------------------------------------------------

    async def _answer(self, entry: spools.Entry, message: codec.OutgoingMessage, began_at: float) -> None:
        try:
            if not strict_paths.exists(self._spool.reply_path(entry)):
                await self._take_turn(entry, message, began_at)
            if entry.message_id in self._withdrawn_in_turn:
                return await self._remove(entry.message_id)
            self._withdraw(entry.message_id)
            await waiting.run_in_thread(self._spool.tidy, entry)
            reply = await waiting.run_in_thread(message_files.read, self._spool.reply_path(entry))
            if not entry.is_cleared:
                await self._clear(entry, message, reply, began_at)
            self._hub.send(reply)
        finally:
            if stops := self._unaudited_stops.pop(
                entry.message_id, None
            ):  # the route closes, perhaps for ever
                self._audit_unsent(entry, stops)
            self._spool.tidy(entry)  # the hub may have withdrawn the message while its reply was written

    async def _take_turn(self, entry: spools.Entry, message: codec.OutgoingMessage, began_at: float) -> None:
        async with self._turn:
            if self._is_private:
                self._in_turn, began_at = entry.message_id, asyncio.get_running_loop().time()
            try:
                deadline = began_at - paused_clock.paused_seconds() + self._release.reply_deadline_seconds
                await self._build(entry, message, deadline)
            finally:
                self._in_turn = None

    async def _build(self, entry: spools.Entry, message: codec.OutgoingMessage, deadline: float) -> None:
        of_copies = findings.Findings()

        async def ask(copy: int) -> replies.Reply | None:
            nonlocal of_copies
            try:
                reply, of_copy = await self._ask(entry, request, deadline, copy)
            except asyncio.CancelledError:  # its turn is over
                of_copies = of_copies.merge(findings.LATE_COPY)
                raise
            of_copies = of_copies.merge(of_copy)
            if self._is_private and of_copies.cause:
                self._unaudited_stops[entry.message_id] = of_copies
            return reply

        try:
            request = await waiting.run_in_thread(
                lambda: self._steps.prepare(self._read_request(entry, message))
            )
            reply = await self._steps.combine(request, ask)
            if self._is_shared(message):
                outlet, path = self._outlet, self._spool.message_path(entry)
                await waiting.run_in_thread(
                    shared_models.store,
                    outlet.state_directory,
                    outlet.cluster,
                    self._route,
                    path,
                    reply.metrics,
                )
            for_audit = of_copies.merge(findings.Findings(privacy=reply.privacy_record))
            await waiting.run_in_thread(
                lambda: self._store(entry, self._steps.encode(request, reply), for_audit)
            )
        except Exception as error:
            await waiting.run_in_thread(self._store_stopped, entry, message, error, of_copies)

    def _is_shared(self, message: codec.OutgoingMessage) -> bool:
        return self._route.sharing is not None and reading.is_evaluation(message.header)

    @functools.cached_property
    def _filters(self) -> Sequence[chain.Link]:
        return self._steps.load_filters(self._release)

    def _read_request(self, entry: spools.Entry, message: codec.OutgoingMessage) -> reading.Request:
        """Return what the reply to a message may contain, if the release allows a further one.

        Raises: replies.Refused.
        """
        release, examples = self._release, self._route.examples or 0
        only_type = self._route.only_message_type
        if only_type not in (None, message.header.message_type.partition(".")[0]):
            raise replies.Refused(
                f"the edge has allowed only {only_type} messages; ask its owner to allow a training"
            )
        if entry.count > release.maximum_replies:
            raise replies.Refused(
                f"release.maximumReplies allows {release.maximum_replies:,} replies; ask the edge's owner"
            )
        allowance = self._route.allowance
        if allowance is not None and not 0 < entry.count_in_approval <= allowance:
            raise replies.Refused(
                f"this run has used its {self._route.approved_replies:,} replies, or all runs the "
                f"{allowance:,} of the owner's approval; simulate the app, and run `hanse handout` again"
            )
        if entry.count > (approved := self._route.approved_replies or entry.count):
            raise replies.Refused(
                f"the owner's approval of {self._route.rounds:,} rounds covers {approved:,} replies; ask the "
                "edge's owner to raise release.repliesPerRound"
            )
        if entry.count_in_approval > (
            approved := allowance or self._route.approved_replies or release.maximum_replies
        ):
            raise replies.Refused(
                f"the owner's approval covers {approved:,} replies, and earlier trainings of this name have "
                f"used {entry.count_in_approval - entry.count:,} of them; ask the edge's owner to withdraw "
                "the approval and give a new one"
            )
        if examples < (release.minimum_examples or 0):
            raise replies.Refused(
                "the dataset has fewer than release.minimumExamples; ask the edge's owner",
                replies.Cause.TOO_FEW_EXAMPLES,
            )
        if self._is_shared(message):
            shared_models.check_size(self._route, self._spool.message_path(entry))
        names = tuple(dict.fromkeys(link.name for link in self._filters))
        request = reading.read_request(
            message, release, examples=examples, is_last_round=entry.is_last_round, filter_names=names
        )
        integers = self._spool.remember_integers(request.unchanged.arrays)
        unchanged = request.unchanged.with_earlier_integers(integers)
        return dataclasses.replace(request, unchanged=unchanged, states_rounds=self._route.rounds > 0)

    async def _ask(
        self, entry: spools.Entry, request: reading.Request, deadline: float, copy: int
    ) -> tuple[replies.Reply | None, findings.Findings]:
        stop: Exception
        tracker = self._outlet.activity
        kept = request.locate_kept_reply(entry.data_revision, copy)
        try:
            if not self._is_private:
                state_watch.check(self._spool)
            if kept is not None and strict_paths.exists(kept):
                path = kept
            else:
                tracker.on_message(entry.message_id, request.message.header.message_type)
                with tracker.asking():
                    async with paused_deadlines.timeout_at(deadline):
                        path = await self._copies[copy].ask(entry, request.message)
            filtered = await waiting.run_in_thread(self._filter_reply, request, path, kept)
            tracker.on_reply(entry.message_id, has_error=False)
            return filtered
        except TimeoutError:
            text = f"no reply within release.replyDeadlineSeconds ({self._release.reply_deadline_seconds})"
            stop = replies.Stopped(text, replies.Cause.DEADLINE_EXCEEDED)
        except Exception as error:  # no reply of one copy may stop the others
            stop = error
            tracker.on_reply(entry.message_id, has_error=True)
        of_copy = findings.examine_error(stop).model_copy(update={"stopped_copies": int(self._is_private)})
        is_from_filter = of_copy.cause == replies.Cause.FILTER_STOPPED
        _log.warning(
            "reply of the app stopped",
            name=self._route.name,
            message_id=entry.message_id,
            reason=of_copy.cause,
            detail=f"{of_copy.sentence} ({stop.__cause__})" if is_from_filter else of_copy.sentence,
        )
        if not self._is_private:
            self._copies[copy].tell_stop(of_copy.sentence)
        return None, of_copy

    def _filter_reply(
        self, request: reading.Request, path: pathlib.Path, kept: pathlib.Path | None
    ) -> tuple[replies.Reply, findings.Findings]:
        message = message_files.read(path)
        if not self._is_private:
            state_watch.note_reply(self._spool, message.header)
            state_watch.check(self._spool)
        if self._is_shared(request.message) and message.header.error.lacks_evaluation:
            message.header.ClearField("error")  # the edge keeps the model without metrics
        unfiltered = reading.read_reply(request, message)
        filtered = chain.apply(self._filters, unfiltered)
        examples = None if self._is_private else request.examples
        of_values = findings.examine_reply(message.header, unfiltered, filtered, examples)
        if kept is not None:
            path.replace(kept)
        return filtered, of_values.merge(findings.examine_record_names(request, message.header))

    def _store(self, entry: spools.Entry, draft: drafts.Draft, for_audit: findings.Findings) -> None:
        path = self._spool.reply_path(entry)
        path.unlink(missing_ok=True)  # a reply under earlier terms must never appear to have these
        self._spool.mark(
            entry.message_id,
            terms=self._terms,
            earlier_route="",
            examples=self._route.examples,
            findings=for_audit,
            is_audited=False,
            is_cleared=False,
        )
        draft.header.data_revision = entry.data_revision
        message_files.write(path, draft)

    def _store_stopped(
        self,
        entry: spools.Entry,
        message: codec.OutgoingMessage,
        error: Exception,
        of_copies: findings.Findings,
    ) -> None:
        """These errors are the gate's own. One that an app has caused ends in `_ask`."""
        detail = str(error) if isinstance(error, replies.Stopped) else repr(error)
        if error.__cause__ is not None:
            detail += f" ({error.__cause__!r})"
        _log.warning(
            "error sent to the hub", name=self._route.name, message_id=entry.message_id, detail=detail
        )
        of_gate = findings.examine_error(error)
        # The app's failure is the cause of the gate's. On a private dataset, any number of copies may fail.
        for_audit = of_gate.merge(of_copies) if self._is_private else of_copies.merge(of_gate)
        self._store(entry, drafts.draft_error(message.header, error), for_audit)

    # -- step 4 ----------------------------------------------------------------------------------------------

    async def _clear(
        self,
        entry: spools.Entry,
        message: codec.OutgoingMessage,
        reply: codec.OutgoingMessage,
        began_at: float,
    ) -> None:
        event = await waiting.run_in_thread(
            self._make_reply_event, message, reply, self._spool.entries.get(entry.message_id, entry)
        )

        def audit(*, is_cleared: bool) -> None:
            with self._auditing:
                if (stored := self._spool.entries.get(entry.message_id)) and not stored.is_audited:
                    data_changes.audit(self._outlet.directory, self._outlet.audit, event, entry.data_revision)
                    self._outlet.audit.append(event)
                self._unaudited_stops.pop(entry.message_id, None)
                self._spool.mark(entry.message_id, is_audited=True, is_cleared=is_cleared)

        if event.kind is events.Kind.STOPPED:
            await waiting.run_in_thread(audit, is_cleared=False)
        if entry.count:
            await waiting.await_tick(began_at, self._release.reply_interval_seconds)

        def audit_hold(hold: holds.Hold) -> None:
            stop_event = dataclasses.replace(
                event, kind=events.Kind.STOPPED, reason=hold.reason, message=hold.message
            )
            self._outlet.audit.append(stop_event)

        await self._outlet.egress.spend(reply.total_bytes(), audit_hold)
        await waiting.run_in_thread(audit, is_cleared=True)

    def _make_reply_event(
        self, message: codec.OutgoingMessage, reply: codec.OutgoingMessage, entry: spools.Entry
    ) -> events.Event:
        for_audit = entry.findings
        digest = hashlib.sha256()
        for chunk in reply.chunks():
            digest.update(chunk)
        is_stopped = reply.header.HasField("error")
        return dataclasses.replace(
            self._make_event(message.header, events.Kind.STOPPED if is_stopped else events.Kind.SENT),
            size_bytes=reply.total_bytes(),
            sha256=digest.hexdigest(),
            examples=None if is_stopped else entry.examples or self._route.examples,
            filters=tuple(reply.header.filters),
            reason=for_audit.reason,
            message=for_audit.message or reply.header.error.reason,
            details={"message_id": reply.header.message_id, **for_audit.details}
            | (
                {} if is_stopped else {"content_bytes": str(drafts.count_content_bytes(reply, self._release))}
            ),
        )

    def _make_event(self, message: pb.MessageHeader, kind: events.Kind) -> events.Event:
        route = self._route
        return events.Event(
            kind,
            training=f"{route.namespace}/{route.training}",
            dataset=route.dataset,
            app_digest=route.app_digest,
            rule=route.rule,
            round=reading.read_round(message) or None,
            message_type=message.message_type,
        )


def _digest(route: routes.Route, but: str = "") -> str:
    """Return the digest of a route's terms. but: an unrelated field that counts nevertheless."""
    terms = route.model_dump_json(exclude=rule_changes.UNRELATED_TO_CONTENT - {but}, exclude_defaults=True)
    return hashlib.sha256(terms.encode()).hexdigest()
