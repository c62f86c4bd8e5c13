"""A setting of an earlier template is still accepted."""

from pathlib import Path

from hanse.apps.partitions import schemes
from hanse.common.session.reporter import Reporter
from hanse.projects.scaffolding import projects, templates
from hanse.simulation.local import preflight, scenario


def test_the_linear_template_takes_a_learning_rate_and_says_that_it_has_no_effect(tmp_path: Path) -> None:
    place = tmp_path / "linear"
    projects.create(place, None, templates.Template.SKLEARN, None, schemes.Scheme(), reporter=Reporter())
    plan = scenario.read(place)
    changed = scenario.with_settings(plan, ["spec.app.runConfig.learning-rate=0.5"])

    preflight.check(changed, results=tmp_path / "run", port=0, imports_app=False)

    added = set(preflight.notes(changed)) - set(preflight.notes(plan))
    assert added == {"run config learning-rate has no effect in this app"}
