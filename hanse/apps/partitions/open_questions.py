"""The refusal with which `hanse new` asks who a person is, and whether time matters. Pure."""

from __future__ import annotations

import dataclasses
import shlex
from collections.abc import Sequence

from federation.analytics import settings
from federation.analytics.training import questions
from hanse.common.session.errors import SimulationError


@dataclasses.dataclass(frozen=True)
class Question:
    """option: `person` or `time`. candidates: the columns that it may name; empty if only `none` works."""

    option: str
    cause: str
    prompt: str
    candidates: Sequence[str]
    effect: str
    effect_of_none: str

    @property
    def choices(self) -> list[str]:
        return [*self.candidates, settings.NONE]

    def advise(self) -> str:
        steps = [f"`--{self.option} {settings.NONE}` {self.effect_of_none}"]
        if self.candidates:
            column = "COLUMN" if self.candidates[1:] else shlex.quote(self.candidates[0])
            steps.insert(0, f"`--{self.option} {column}` {self.effect}")
        return f"{self.cause}; add {', or '.join(steps)}"


class OpenQuestions(SimulationError):
    """The table needs answers before a template can use it."""

    def __init__(self, asked: questions.Questions, *, is_private: bool) -> None:
        self.questions: list[Question] = []
        if asked.persons:
            cause, prompt = questions.describe_persons(asked.persons), "Which column says who a person is?"
            effects = "to keep the rows of each together", "if no column identifies them"
            self.questions.append(Question("person", cause, prompt, asked.persons, *effects))
        if asked.times:
            cause, prompt = questions.describe_times(asked.times), "Which column orders the rows in time?"
            effects = "to hold out the latest rows", "to hold out rows at random"
            if is_private:
                cause += ", but a private dataset cannot hold out its latest rows"
            self.questions.append(
                Question("time", cause, prompt, () if is_private else asked.times, *effects)
            )
        advice = ". Also, ".join(question.advise() for question in self.questions)
        super().__init__(f"nothing was created, because {advice}")
