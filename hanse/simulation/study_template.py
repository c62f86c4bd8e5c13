"""What the federation of `hanse new --template study` has beside its app."""

from __future__ import annotations

import dataclasses
import difflib
import json
from collections.abc import Sequence

from federation.api import sentences
from federation.tables import settings
from hanse.session.errors import Refused

FAMILIES = ("gaussian", "binomial", "poisson", "cox")
_METRICS = "[hanse.rows, hanse.gaps, hanse.refused, hanse.withheld]"
RELEASE = f'{{arrays: ["*"], metrics: EachRound, metricNames: {_METRICS}}}'
"""It lets the sums leave, and neither a site's summary nor its own estimates."""

NODE_CONFIG = """\
    minimum-persons: 5  # no text or sum of fewer persons leaves; the hub cannot change this
    persons-per-term: 3  # and a model with more terms than that allows
  declare:
    examples: {rows}  # about the number of rows; the hub reads it
"""
RULE = f"""\
      # With these lines, the hub reads only sums over all sites. Masks need spec.privacy in training.yaml.
      # release: {RELEASE}
      # privacy: {{secureAggregation: {{knownMembers: EDGES}}}}
"""

_RUN_CONFIG = """
      num-server-rounds: 40  # at most
      formula: {formula}
      family: {family}  # gaussian, binomial, poisson or cox
      group: {group}  # a column by which Table 1 and the survival curves are divided
      person: {person}  # a column such as a patient's number, if a person has several rows
      # event: "dead"  # the value that counts as the event (default: one such as yes, or the later one)
      # times: "7, 14, 21, 28"  # the grid of the survival curves (default: about 30 equal steps)
      # leave-out: "zurich"  # sites that refuse the model; the result then says that it lacks them
      # gaps: "-999; glucose: 0"  # values that mean "not measured", in all columns or in one
      # values: "stage: 4=3; sex: w=f"  # merges levels, or spellings"""


@dataclasses.dataclass(frozen=True)
class Question:
    """The options of `hanse new` for a study."""

    formula: str = ""
    family: str = ""
    group: str = ""

    def checked(self, header: Sequence[str]) -> Question:
        """Return it with its family. header: the table's columns. Raises: Refused.

        The app itself judges the rest of the formula, because Hanse does not have its library.
        """
        left, tilde, right = self.formula.partition("~")
        if not (left.strip() and tilde and right.strip()):
            raise Refused('a study needs --formula with two sides, such as "death ~ age + sex"')
        has_times = left.strip().startswith("Surv(")
        family = self.family.lower() or "cox" * has_times
        if family not in FAMILIES:
            raise Refused(f"a study needs --family with one of {', '.join(FAMILIES)}")
        if (family == "cox") != has_times:
            raise Refused('--family cox goes with a formula such as "Surv(days, died) ~ age"; change one')
        typed = [("--formula", name) for name in settings.find_columns(self.formula)]
        columns = [*map(settings.name, header), "site"]
        for option, name in typed + [("--group", self.group)] * bool(self.group):
            if settings.name(name) not in columns:
                nearest = difflib.get_close_matches(settings.name(name), columns, 1)
                hint = f"did you mean {nearest[0]}?" if nearest else f"it has {sentences.listed(header, 30)}"
                raise Refused(f"{option}: the table has no column {name}; {hint}")
        return dataclasses.replace(self, family=family)

    def run_config(self, person: str) -> str:
        """Return the lines below spec.app.runConfig."""
        texts = dataclasses.asdict(self) | {"person": person}
        return _RUN_CONFIG.format_map(
            {key: json.dumps(text, ensure_ascii=False) for key, text in texts.items()}
        )


EXAMPLE = Question("temperature ~ age + load", "gaussian", "load")
"""For `templates.example_table`."""
