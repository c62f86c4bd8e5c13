"""A machine joins only with a Python for which the locks of apps have wheels."""

from __future__ import annotations

import sys

import pytest

from federation.apps import contents
from hanse.common.session.errors import Refused
from hanse.edge.machine import joining as machine_joining
from hanse.edge.machine import service
from hanse.edge.membership import joining


def test_a_python_without_wheels_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    service.check_own_python()
    monkeypatch.setattr(contents, "IMAGE_PYTHONS", ("3.1", "3.2"))
    for check in (service.python, service.check_own_python):
        with pytest.raises(Refused, match=r"locked for 3\.1 to 3\.2"):
            check()


@pytest.mark.parametrize("in_foreground", [False, True])
def test_a_32_bit_python_is_refused(monkeypatch: pytest.MonkeyPatch, in_foreground: bool) -> None:
    monkeypatch.setattr(sys, "maxsize", 2**31 - 1)
    with pytest.raises(Refused, match=r"is a 32-bit program.*install a 64-bit system"):
        machine_joining.plan(joining.Request(), in_foreground=in_foreground)
