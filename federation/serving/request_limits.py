"""How large a model's requests may be, and how many may be in progress. Pure."""

from __future__ import annotations

import dataclasses
import math

from federation.serving import predictors, protocol

MAXIMUM_BODY_BYTES = 16 * 2**20
MAXIMUM_FILE_BYTES = 512 * 2**20
MAXIMUM_BYTES_IN_PROGRESS = 4 * MAXIMUM_BODY_BYTES
MAXIMUM_IN_PROGRESS = 256
STALL_SECONDS = 30.0

_HEAD_BYTES = 64 * 1024
"""For the JSON that comes before the tensors."""


@dataclasses.dataclass(frozen=True)
class Limits:
    """How much a server accepts at once.

    Attributes:
        bytes_in_progress: Of the bodies of all requests together, in memory or on the disk.
        stall_seconds: How long an upload or a download may make no progress.
    """

    body_bytes: int = MAXIMUM_BODY_BYTES
    bytes_in_progress: int = MAXIMUM_BYTES_IN_PROGRESS
    in_progress: int = MAXIMUM_IN_PROGRESS
    stall_seconds: float = STALL_SECONDS


def choose(predictor: predictors.Predictor) -> Limits:
    """Return limits with which one request can arrive while another one is answered."""
    if predictor.maximum_request_bytes is not None:
        body_bytes = predictor.maximum_request_bytes
    elif predictor.file_input is not None:
        body_bytes = MAXIMUM_FILE_BYTES + _HEAD_BYTES
    else:
        body_bytes = max(MAXIMUM_BODY_BYTES, sum(map(_measure_item, predictor.inputs)) + _HEAD_BYTES)
    return Limits(body_bytes, max(MAXIMUM_BYTES_IN_PROGRESS, 2 * body_bytes))


def _measure_item(tensor: protocol.Tensor) -> int:
    """Return the bytes of a tensor whose open dimensions are 1."""
    return math.prod(max(size, 1) for size in tensor.shape) * protocol.DATA_TYPES[tensor.data_type].itemsize
