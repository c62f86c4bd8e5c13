"""Lists everything that Hanse takes from Flower's internals, and what depends on it. Imports no Flower.

`self_test` checks this table against an untested version of Flower, and `tests/unit/test_flower_surface.py`
checks it against Hanse's code.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Final, NamedTuple


class Check(enum.StrEnum):
    """A part of the self-test. `compatibility` decides what follows if it fails."""

    NAMES = "names"
    GRID = "grid"
    MESSAGES = "messages"
    RESULTS = "results"
    NOISE = "noise hooks"
    SERIALIZATION = "serialized bytes"
    AVERAGE = "average"
    ROUND_LOOP = "round loop"
    GRID_OPTIONS = "grid options"
    ORDER = "order of replies"
    OLDER_API = "older API"
    SECAGG = "SecAgg records"
    NODE_NAMES = "node names"
    EXIT_CODES = "exit codes"


class Use(NamedTuple):
    """Names in one of Flower's modules.

    check: the one that covers them; None if only scripts need them.
    is_optional: Flower may lack them, as long as it passes that check.
    """

    module: str
    names: tuple[str, ...]
    check: Check | None = Check.NAMES
    is_optional: bool = False


PRIVATE_IMPORTS: Final = (
    Use("flwr.app.message", ("make_message",)),
    Use("flwr.supercore.object_ref", ("load_app",)),
    Use("flwr.supercore.run", ("Run",)),
    Use("flwr.supercore.task_identity", ("TaskIdentity",)),
    Use("flwr.app.exception", ("AppExitException",), Check.EXIT_CODES),
    Use("flwr.supercore.exit.exit_code", ("ExitCode",), Check.EXIT_CODES),
    Use("flwr.common.secure_aggregation.secaggplus_constants", ("RECORD_KEY_CONFIGS",), Check.SECAGG),
    Use("flwr.compat.common", ("dp", "recorddict_compat"), Check.OLDER_API),
    Use("flwr.server.compat", ("start_grid",), Check.OLDER_API),
    Use("flwr.proto.node_pb2", ("NodeInfo",), Check.NODE_NAMES),
    Use("flwr.serverapp.strategy", ("strategy_utils",), Check.AVERAGE),
)

PATCHES: Final = (
    Use("flwr.app", ("Array.from_numpy_ndarray", "ArrayRecord.from_torch_state_dict"), Check.SERIALIZATION),
    Use("flwr.serverapp.strategy.strategy_utils", ("aggregate_arrayrecords",), Check.AVERAGE),
    Use("flwr.serverapp.strategy.strategy_utils", ("send_and_receive",), Check.ORDER, is_optional=True),
    # These are wrapped in each subclass too.
    Use(
        "flwr.serverapp.strategy",
        (
            "Strategy.__init_subclass__",
            "Strategy.start",
            "Strategy.configure_train",
            "Strategy.aggregate_train",
            "Strategy.aggregate_evaluate",
        ),
        Check.RESULTS,
    ),
    Use(
        "flwr.server.strategy",
        (
            "Strategy.__init_subclass__",
            "Strategy.initialize_parameters",
            "Strategy.configure_fit",
            "Strategy.configure_evaluate",
            "Strategy.aggregate_fit",
            "Strategy.aggregate_evaluate",
            "Strategy.evaluate",
        ),
        Check.RESULTS,
    ),
    Use("flwr.supercore.differential_privacy", ("add_gaussian_noise_inplace",), Check.NOISE),
    Use("flwr.compat.common.dp", ("add_gaussian_noise",), Check.OLDER_API),
    # The constructors of `randomness.NOISY_STRATEGIES` are wrapped in the same way as this one.
    Use("flwr.server.workflow", ("SecAggPlusWorkflow.__init__",), Check.NOISE),
    Use("flwr.server", ("start_server",), None),
    Use("flwr.compat.server.app", ("start_server",), None),
    Use("flwr.client", ("start_client", "start_numpy_client"), None),
    Use("flwr.compat.client.app", ("start_client", "start_numpy_client"), None),
    Use("flwr.simulation", ("start_simulation", "run_simulation"), None),
    Use("flwr.simulation.run_simulation", ("run_simulation",), None),
)

GRID_METHODS: Final[Mapping[str, tuple[str, ...]]] = {
    "set_run": ("run",),
    "run": (),
    "create_message": ("content", "message_type", "dst_node_id", "group_id", "ttl"),
    "get_node_ids": (),
    "get_nodes": (),
    "push_messages": ("messages",),
    "pull_messages": ("reply_to_message_ids", "message_ids"),
    "send_and_receive": ("messages", "timeout"),
}
"""What Hanse's Grids implement, with the parameters after `self`."""
