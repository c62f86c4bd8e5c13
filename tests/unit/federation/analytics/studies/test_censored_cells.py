"""A study takes a cell such as >300 neither for a missing value nor for a level, unless its plan says so."""

from pathlib import Path

import pytest

from federation.analytics import reading
from federation.analytics.disclosure.studies import Refusal
from federation.analytics.settings import Settings
from federation.analytics.studies import cohorts, plans


def open_cohort(directory: Path, **config: str) -> cohorts.Cohort:
    config = {"family": "gaussian", **config}
    rows = [f"{'<5' if row % 3 else row % 2 + 5},{row},{row * 7 % 61}" for row in range(90)]
    (directory / "a.csv").write_text("\n".join(["crp,age,stay", *rows]))
    table = reading.read(directory, Settings.of(config, {}), keeps_all_rows=True)
    return cohorts.Cohort(table, plans.parse(config), "north")


@pytest.mark.parametrize("plan", [{"formula": "stay ~ crp"}, {"formula": "stay ~ age", "table-one": "crp"}])
def test_limits_are_refused_until_a_setting_says_what_they_mean(tmp_path: Path, plan: dict) -> None:
    with pytest.raises(Refusal, match="crp"):
        open_cohort(tmp_path, **plan)
    assert open_cohort(tmp_path, **plan, values="crp: <5=2.5").table["crp"].numbers[:2].tolist() == [5, 2.5]
    assert open_cohort(tmp_path, **plan, gaps="<5").table["crp"].is_gap.sum() == 60


def test_limits_may_be_levels_and_a_study_has_no_question_to_answer(tmp_path: Path) -> None:
    assert open_cohort(tmp_path, formula="stay ~ C(crp)").analysed.all()
    with pytest.raises(plans.UnusableSetting, match="does not need `person: none`"):
        open_cohort(tmp_path, formula="stay ~ age", person="none")
