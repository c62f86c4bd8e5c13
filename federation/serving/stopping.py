"""What stops a model's server, and how long that takes. Whoever starts one in a pod needs these times."""

from __future__ import annotations

import signal
from typing import Final

SIGNALS: Final = (signal.SIGINT, signal.SIGTERM)

DRAIN_SECONDS: Final = 5.0
"""How long a stopping server still accepts requests. Until then all nodes of a cluster know that it stops."""

LONGEST_PREDICTION_SECONDS: Final = 900.0
"""How long a stopping server waits for answers, and how long one may take before the probes fail.

A 3D scan can take minutes on a CPU.
"""
