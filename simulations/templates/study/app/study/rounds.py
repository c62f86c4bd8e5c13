"""Asks the sites. Several tasks share each round, so ten models take as many rounds as the slowest one."""

import dataclasses
import json
from collections.abc import Generator, Mapping
from typing import Any, TypeVar

from flwr.app import ConfigRecord, Message, RecordDict
from flwr.serverapp import Grid

from federation.api import sentences
from federation.apps.errors import NoResult
from federation.tables import exact_sums, plans, settings

from . import refusals

Sums = dict[str, Any]
Result = TypeVar("Result")

_NOT_COUNTED = -1
_LISTED_SITES = 30


@dataclasses.dataclass(frozen=True)
class Request:
    """A step of `steps.STEPS`, with the shapes of its arrays of integers and of floats."""

    step: str
    question: Mapping[str, Any]
    counts: exact_sums.Shapes = dataclasses.field(default_factory=dict)
    reals: exact_sums.Shapes = dataclasses.field(default_factory=dict)


Task = Generator[Request, Sums, Result]
"""Yields a request for each round, and gets the sums over all sites."""


class Sites:
    """Sends the tasks' requests to the sites, and adds up their answers.

    agreed: see `Site.accept`; empty before the levels are known.
    has_visits: a person has several rows at some site, so all sites send the sums for robust errors.
    withholding: for the curves and then each further model, the sites that have withheld it.
    """

    def __init__(self, grid: Grid, config: Mapping[str, Any], plan: plans.Plan) -> None:
        self._grid, self._plan = grid, plan
        self._sums = exact_sums.Sites(grid, config["num-server-rounds"])
        self.agreed, self.rows, self.has_visits = "", _NOT_COUNTED, False
        self.withholding = ["" for _ in plan.models]
        self.left_out = settings.split_list(config["leave-out"])
        names = sorted(self._sums.names.values())
        if not set(self.left_out) < set(names):
            choices = sentences.listed(names, _LISTED_SITES)
            raise NoResult(f"leave-out is {config['leave-out']}; name some of the sites {choices}")
        self.names = [name for name in names if name not in self.left_out]

    @property
    def metrics(self) -> dict[str, dict[str, Any]]:
        """By site, the single numbers of its last reply. A release may withhold them."""
        return {name: self._sums.metrics[name] for name in self.names}

    @property
    def round(self) -> int:
        return self._sums.rounds

    def ask(self, request: Request) -> Sums:
        return self._ask({"": request})[""]

    def run(self, tasks: Mapping[str, Task[Any]]) -> dict[str, Any]:
        """Return the result of each task. A key is `PREFIX/NAME`, and the prefix begins its arrays' names."""
        requests, results = {key: next(task) for key, task in tasks.items()}, {}
        while requests:
            for key, sums in self._ask(requests).items():
                try:
                    requests[key] = tasks[key].send(sums)
                except StopIteration as end:
                    results[key] = end.value
                    del requests[key]
        return results

    def name_flagged(self, metric: str, place: int, count: int) -> str:
        """Return the sites whose metric has this bit. count: their number, which a release leaves."""
        names = [name for name, metrics in self.metrics.items() if int(metrics.get(metric, 0)) & (1 << place)]
        return sentences.listed(names) if len(names) == count else f"{count} of the sites"

    def ask_for_estimates(self, size: int) -> dict[str, Sums]:
        """Return each site's `steps.fit_alone`; nothing under masks. size: the number of coefficients."""
        if not self._sums.reals_by_site:
            return {}
        self.ask(Request("estimates", {}, reals={"estimates": (size, 2), "separated": (size,)}))
        return {name: self._sums.reals_by_site[name] for name in self.names}

    def ask_each(self, action: str) -> dict[str, Mapping[str, Any]]:
        """Return the answers that the owners' rules let leave unmasked, by site."""
        names = self._sums.names
        content = RecordDict({"config": ConfigRecord({"question": json.dumps({"sites": names})})})
        replies = self._grid.send_and_receive([Message(content, node, action) for node in names])
        answers = {}
        for reply in replies:
            if reply.has_content() and (answer := reply.content.config_records.get("answer")):
                answers[names[reply.metadata.src_node_id]] = answer
        return dict(sorted(answers.items()))

    def _ask(self, requests: Mapping[str, Request]) -> dict[str, Sums]:
        counts = {"rows": (1,), "withheld": (len(self.withholding),), **refusals.list_shapes(self._plan)}
        reals: dict[str, tuple[int, ...]] = {}
        steps, prefixes = {}, {key: key.partition("/")[0] for key in requests}
        for key, request in requests.items():
            counts |= {prefixes[key] + name: shape for name, shape in request.counts.items()}
            reals |= {prefixes[key] + name: shape for name, shape in request.reals.items()}
            steps[key] = {"step": request.step, **request.question}
        question = {
            "sites": self._sums.names,
            "agreed": self.agreed,
            "has-visits": self.has_visits,
            "steps": steps,
        }
        total = self._sums.ask(question, counts, reals)
        if total["refusals"].any():
            federation = refusals.Federation(self.metrics, self.left_out)
            raise NoResult(refusals.explain(total, self._plan, federation))
        if self.rows not in (_NOT_COUNTED, total["rows"][0]):
            raise NoResult("a site's rows have changed during the study; start it again")
        self.rows = total["rows"][0]
        for place, count in enumerate(total["withheld"].tolist()):
            if count:
                self.withholding[place] = self.name_flagged("hanse.withheld", place, count)
        return {
            key: {name: total[prefixes[key] + name] for name in (*request.counts, *request.reals)}
            for key, request in requests.items()
        }
