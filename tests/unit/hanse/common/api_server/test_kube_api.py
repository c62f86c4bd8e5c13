"""The names by which users refer to trainings."""

from __future__ import annotations

import pytest

from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused


@pytest.mark.parametrize("text", ["hospitals", "/x", "x/", "A/b", ""])
def test_no_training(text: str) -> None:
    """A training has a namespace and a name."""
    with pytest.raises(Refused, match="want NAMESPACE/NAME"):
        kube_api.namespaced(text)
