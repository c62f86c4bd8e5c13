"""The counts of many classes are lists, which a real edge sends only if they are declared."""

import numpy as np
import pytest

from federation.analytics.training import model_metrics
from federation.apps import declared_records


@pytest.mark.parametrize("count", [50, 51])
def test_the_metrics_are_declared_if_they_have_a_list(count: int) -> None:
    classes = [f"class{number}" for number in range(count)]
    with declared_records.collect() as declared:
        metrics = model_metrics.of_classes(np.eye(count), np.arange(count), classes)
    has_list = any(isinstance(value, list) for value in metrics.values())
    assert has_list == ("metrics" in declared) == (count > 50)
