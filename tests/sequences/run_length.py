"""How many sequences a run tries, and how long they are."""

import logging
import os

import pytest
import structlog

SEQUENCES = int(os.environ.get("HANSE_TEST_SEQUENCES", "15"))
STEPS = 12
IS_LONG_RUN = "HANSE_TEST_SEQUENCES" in os.environ


@pytest.fixture(autouse=True)
def _only_errors_are_logged():
    """Printing the logs would take most of the time."""
    before = structlog.get_config()["wrapper_class"]
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR))
    yield
    structlog.configure(wrapper_class=before)
