"""Doctor knows what the release before this one needs."""

import pytest

from hanse.upkeep.doctor import requirements
from tests.fakes import earlier_releases
from tools import earlier_requirements


@pytest.mark.slow
def test_the_record_is_that_of_the_releases_in_git():
    assert earlier_requirements.RECORD.read_text() == earlier_requirements.text()


def test_the_release_before_this_one_is_recorded():
    needs = requirements.of_earlier_release(earlier_releases.PREVIOUS_VERSION.removesuffix("0") + "7", "hub")
    assert needs, "add it to tools/earlier_requirements.py, and run that"
    assert "ClusterRole create jobs.batch " in needs.permissions
    assert ".spec.dataset" in needs.fields["federatedtrainings.hanse.dev"]
