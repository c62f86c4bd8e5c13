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
from federation.tables.disclosure import studies

from . import refusals

Sums = dict[str, Any]
Result = TypeVar("Result")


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

    agreed: see `Site.accept`; empty before the levels are known. leveled: the labels of factors with
    levels.

    withholding: for the curves and then each further model, the sites that have withheld it.
    """

    def __init__(self, grid: Grid, config: Mapping[str, Any], plan: plans.Plan) -> None:
        self._grid, self._sums, self._plan = grid, exact_sums.Sites(grid, config["num-server-rounds"]), plan
        self.agreed, self.leveled, self.rows = "", list[str](), -1
        self.withholding = [""] * len(plan.models)
        self.left_out, names = settings.split_list(config["leave-out"]), sorted(self._sums.names.values())
        if not set(self.left_out) < set(names):
            raise NoResult(
                f"leave-out is {config['leave-out']}; name some of the sites {sentences.listed(names, 30)}"
            )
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

    def ask_for_estimates(self, size: int) -> dict[str, list[list[float]]]:
        """Return each site's `steps.fit_alone`; nothing under masks. size: the number of coefficients."""
        if not self._sums.own_reals:
            return {}
        self.ask(Request("estimates", {}, reals={"estimates": (size, 2)}))
        return {name: self._sums.own_reals[name]["estimates"].tolist() for name in self.names}

    def ask_each(self, action: str) -> dict[str, Mapping[str, Any]]:
        """Return the answers that the owners' rules let leave unmasked, by site."""
        names = self._sums.names
        content = RecordDict({"config": ConfigRecord({"question": json.dumps({"sites": names})})})
        replies = self._grid.send_and_receive([Message(content, node, action) for node in names])
        answers = (
            (reply, reply.has_content() and reply.content.config_records.get("answer")) for reply in replies
        )
        return dict(sorted((names[reply.metadata.src_node_id], own) for reply, own in answers if own))

    def _ask(self, requests: Mapping[str, Request]) -> dict[str, Sums]:
        subjects, prefixes = (
            refusals.list_subjects(self._plan),
            {key: key.partition("/")[0] for key in requests},
        )
        counts = {
            prefixes[key] + name: shape for key, own in requests.items() for name, shape in own.counts.items()
        }
        reals = {
            prefixes[key] + name: shape for key, own in requests.items() for name, shape in own.reals.items()
        }
        counts |= {
            "rows": (1,),
            "refusals": (len(studies.REASONS), len(subjects)),
            "withheld": (len(self.withholding),),
        }
        steps = {key: {"step": own.step, **own.question} for key, own in requests.items()}
        total = self._sums.ask(
            {"sites": self._sums.names, "agreed": self.agreed, "steps": steps}, counts, reals
        )
        if total["refusals"].any():
            raise NoResult(
                refusals.explain(total["refusals"], subjects, self.metrics, self.leveled, self.left_out)
            )
        if self.rows not in (-1, total["rows"][0]):
            raise NoResult("a site's rows have changed during the study; start it again")
        self.rows = total["rows"][0]
        for place, count in enumerate(total["withheld"].tolist()):
            names = [
                name for name, own in self.metrics.items() if int(own.get("hanse.withheld", 0)) >> place & 1
            ]
            if count:
                self.withholding[place] = (
                    sentences.listed(names) if len(names) == count else f"{count} of the sites"
                )
        return {
            key: {name: total[prefixes[key] + name] for name in (*own.counts, *own.reals)}
            for key, own in requests.items()
        }
