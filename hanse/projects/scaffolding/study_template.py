"""What the federation of `hanse new --template study` has beside its app."""

from __future__ import annotations

import dataclasses
import difflib
import json
from collections.abc import Sequence

from federation.analytics import settings
from federation.analytics.formula_language import formulas
from federation.analytics.studies import plans
from federation.api import sentences, training
from hanse.common.session.errors import Refused

FAMILIES = formulas.FAMILIES

NODE_CONFIG = """\
  disclosure:  # guards against small groups that arise by accident; the hub cannot change it
    minimumPersons: 5
    personsPerTerm: 3
  declare:
    examples: {rows}  # about the number of rows; the hub reads it
"""

_RUN_CONFIG = """
      num-server-rounds: 40  # at most
      formula: {formula}
      family: {family}  # gaussian, binomial, poisson or cox
      group: {group}  # a column by which Table 1 and the survival curves are divided
      person: {person}  # a column such as a patient's number (default: the one that each site recognizes)
      derive: {derive}  # such as "days = last_seen - surgery; old = age >= 65"
      include: {include}  # criteria in order, such as "age >= 18; stage %in% c(1, 2)"
      models: {models}  # further ones, such as "crude: died ~ drug; women: died ~ drug if sex == 'f'"
      table-one: {table_one}  # its columns (default: those of the formula)
      # labels: "sbp: Systolic pressure (mmHg); arm: Treatment"  # the names in tables and figures
      # robust: true  # standard errors that allow for overdispersion
      # event: "dead"  # the value that counts as the event (default: one such as yes, or the later one)
      # times: "7, 14, 21, 28"  # the grid of the survival curves (default: up to 50 times, from the data)
      # leave-out: "zurich"  # sites that refuse the model; the result then says that it lacks them
      # gaps: "-999; glucose: 0"  # values that mean "not measured", in all columns or in one
      # numbers: "dose"  # columns whose values are right, although they look like a code or another unit
      # values: "stage: 4=3; sex: w=f"  # merges levels, or spellings"""


@dataclasses.dataclass(frozen=True)
class Question:
    """The options of `hanse new` for a study."""

    formula: str = ""
    family: str = ""
    group: str = ""
    derive: str = ""
    include: str = ""
    models: str = ""
    table_one: str = ""

    def checked(self, header: Sequence[str]) -> Question:
        """Return it with its family, or raise Refused if the plan is faulty. header: the table's columns."""
        if "~" not in self.formula:
            raise Refused('a study needs --formula with two sides, such as "death ~ age + sex"')
        if not self.family and not self.formula.strip().startswith("Surv("):
            raise Refused(f"a study needs --family with one of {', '.join(FAMILIES)}")
        try:
            plan = plans.parse(
                {key.replace("_", "-"): text for key, text in dataclasses.asdict(self).items()}
            )
        except plans.UnusableSetting as error:
            raise Refused(f"{error.fault}; correct it") from None
        columns = [*map(settings.name, header), plans.SITE]
        for name in (name for name in plan.columns if name not in columns):
            nearest = difflib.get_close_matches(name, columns, 1)
            hint = f"did you mean {nearest[0]}?" if nearest else f"it has {sentences.listed(header, 30)}"
            raise Refused(f"the table has no column {name}; {hint}")
        return dataclasses.replace(self, family=plan.main.family)

    def state_purpose(self) -> str:
        """Return the line below spec."""
        outcome, _, terms = (side.strip() for side in self.formula.partition("~"))
        purpose = f"A study of how {outcome} is associated with {terms}"[
            : training.MAXIMUM_PURPOSE_CHARACTERS
        ]
        return (
            f"  purpose: {json.dumps(purpose, ensure_ascii=False)}  # the owners read this; use your words\n"
        )

    def run_config(self, person: str) -> str:
        """Return the lines below spec.app.runConfig."""
        texts = dataclasses.asdict(self) | {"person": person}
        return _RUN_CONFIG.format_map(
            {key: json.dumps(text, ensure_ascii=False) for key, text in texts.items()}
        )


EXAMPLE = Question("temperature ~ age + load", "gaussian", "load")
"""For `templates.example_table`."""
