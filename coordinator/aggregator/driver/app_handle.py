"""The driver, as the ServerApp's threads use it. Each call passes its work to the event loop."""

from __future__ import annotations

import asyncio
import concurrent.futures
import dataclasses
from collections.abc import Callable, Iterable, Sequence
from typing import NoReturn, TypeVar

from coordinator.aggregator import client_ledger
from coordinator.aggregator.driver import (
    core,
    mailbox,
    payloads,
)
from coordinator.aggregator.rounds import events
from federation.api.statuses import reasons

SAME_NODES_SECONDS = 0.05
"""Flower's strategies ask for the nodes twice before each phase. The second answer is the first one, without
another call on the event loop. An app that waits for more nodes asks less often.
"""

_Returned = TypeVar("_Returned")


@dataclasses.dataclass(frozen=True)
class _NodeList:
    """An answer of `list_nodes`, with the time and the driver's revision at which it was given."""

    nodes: list[tuple[int, str]]
    aside: bool
    at: float
    revision: int


class AppHandle:
    """Thread-safe. A method that waits for the driver raises TrainingOverError if the training has ended."""

    def __init__(self, driver: core.Driver) -> None:
        self._driver, self._loop, self._clock, self._mailbox = (
            driver,
            driver.loop,
            driver.clock,
            driver.mailbox,
        )
        self._last_list: _NodeList | None = None

    def use_ledger(self, ledger: client_ledger.ClientLedger) -> None:
        """Pass on what earlier processes knew of the clients. Call it before all other methods."""
        self._loop.call_soon_threadsafe(self._driver.use_ledger, ledger)

    def wait_for_quorum(self) -> None:
        """Wait until enough clients are connected for the app to start."""
        self._mailbox.app_may_start.result()

    def resume(
        self,
        roster: Sequence[events.RosterEntry],
        round_number: int,
        will_resend: Callable[[int], bool] = lambda _: False,
        late_messages: Sequence[payloads.LateMessage] = (),
    ) -> None:
        """Continue after a replay. Resend the open batches next, and then call `admit_clients`.

        will_resend: see `admission`. late_messages: in the order in which they were sent.
        """
        self._call(lambda: self._driver.resume(roster, round_number, will_resend, late_messages))

    def admit_clients(self) -> None:
        self._loop.call_soon_threadsafe(self._driver.admission.admit_all)

    def list_nodes(self, *, aside: bool = False) -> list[tuple[int, str]]:
        """Return the nodes to which the app may send now, ordered by id, with the names of their clusters.

        aside: see events.NodesAsked.
        """

        def ask_driver() -> _NodeList:
            nodes = self._driver.list_nodes(aside=aside)
            return _NodeList(nodes, aside, self._clock.now(), self._driver.revision)

        self.raise_if_over()
        node_list = self._last_list
        if node_list is None or node_list.aside != aside or not self._is_current(node_list):
            node_list = self._last_list = self._call(ask_driver)
        return list(node_list.nodes)

    def _is_current(self, node_list: _NodeList) -> bool:
        return (
            node_list.revision == self._driver.revision
            and self._clock.now() - node_list.at < SAME_NODES_SECONDS
        )

    def push(self, batch: payloads.Batch, replies: mailbox.Replies) -> None:
        """Send a batch. If it `waits`, its results arrive in `replies`; otherwise use `fetch_results`."""
        self._call(lambda: self._driver.push(batch, replies))

    def fetch_results(self, message_ids: Iterable[str]) -> list[payloads.Result]:
        """Return the results that these messages have until now. Each is returned once."""
        self.raise_if_over()
        return self._mailbox.pop_results(message_ids)

    def check_round(self, number: int, succeeded: int, failures: Iterable[tuple[int | None, str]]) -> None:
        """Wait until the rules allow a strategy to aggregate. See events.RepliesCollected."""
        self._mailbox.round_checked.clear()
        self._send_event(events.RepliesCollected(number, succeeded, tuple(failures), self._clock.now()))
        self._mailbox.round_checked.wait()
        self.raise_if_over()

    def list_late_messages(self) -> dict[str, tuple[str, str]]:
        """Return type and group of each message whose late reply a snapshot must keep."""
        return self._call(self._driver.stragglers.list_messages)

    def report_fault(self, node: int, round_number: int, reason: reasons.ClusterReason, why: str) -> None:
        """Report that a strategy cannot use an accepted reply, a part of it, or a cluster."""
        self._loop.call_soon_threadsafe(self._driver.report_fault, node, round_number, reason, why)

    def request_report(self) -> None:
        """Have the progress reported to the coordinator."""
        self._loop.call_soon_threadsafe(self._driver.request_report)

    def finish(self) -> None:
        """Report that the ServerApp has returned."""
        self._send_event(events.AppFinished(self._clock.now()))

    def end(self, reason: str, message: str) -> NoReturn:
        """End the training for a reason that was found on the app's side, and raise TrainingOverError."""
        stop = events.StopAsked(reason, message)
        if asyncio._get_running_loop() is self._loop:  # the loop cannot wait for itself
            self._loop.call_soon(self._driver.handle, stop)
        else:
            self._send_event(stop)
        raise mailbox.TrainingOverError(reason, message)

    @property
    def early_end(self) -> mailbox.TrainingOverError | None:
        """Why the training ended before the app returned; None if it has not."""
        return self._mailbox.early_end

    @property
    def unsent_batch(self) -> str:
        return self._driver.unsent_batch

    def raise_if_over(self) -> None:
        if (end := self._mailbox.early_end) is not None:
            raise mailbox.TrainingOverError(end.reason, end.message, end.remedy)

    def _send_event(self, event: events.Event) -> None:
        self._call(lambda: self._driver.handle(event))

    def _call(self, work: Callable[[], _Returned]) -> _Returned:
        """Run a function on the event loop, and wait for it."""
        self.raise_if_over()
        done: concurrent.futures.Future[_Returned] = concurrent.futures.Future()

        def run() -> None:
            try:
                done.set_result(work())
            except BaseException as error:  # the caller's thread gets every exception
                done.set_exception(error)

        self._loop.call_soon_threadsafe(run)
        result = done.result()
        self.raise_if_over()
        return result
