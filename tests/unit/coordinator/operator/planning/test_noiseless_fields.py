"""The operator accepts a stored spec with fields that add no noise, and says so."""

import pytest
import scene

from federation.api.statuses import conditions


@pytest.mark.parametrize(
    ("promise", "named"),
    [
        ({"noiseMultiplier": "1.1"}, "noiseMultiplier."),
        ({"epsilon": "3", "delta": "0.00001", "noiseMultiplier": "1"}, "noiseMultiplier and .delta."),
        ({"epsilon": "3"}, ""),
    ],
)
def test_status_says_that_no_noise_is_added(promise: dict, named: str) -> None:
    training = scene.training(spec={"privacy": {"differentialPrivacy": promise}})
    accepted = conditions.get(scene.rendered(scene.snap(training=training)), "Accepted")
    assert accepted["status"] == "True"
    assert (f"No noise is added for spec.privacy.differentialPrivacy.{named}" in accepted["message"]) == bool(
        named
    )
