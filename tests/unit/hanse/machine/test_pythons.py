"""A machine joins only with a Python for which the locks of apps have wheels."""

from __future__ import annotations

import pytest

from federation.apps import contents
from hanse.machine import service
from hanse.session.errors import Refused


def test_a_python_without_wheels_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    service.check_own_python()
    monkeypatch.setattr(contents, "IMAGE_PYTHONS", ("3.1", "3.2"))
    for check in (service.python, service.check_own_python):
        with pytest.raises(Refused, match=r"locked for 3\.1 to 3\.2"):
            check()
