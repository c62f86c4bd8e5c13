"""Environment variables that limit the threads of an app's libraries and disable their internet access. Pure.

Local processes and pods both use them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

OPENMP: Final = "OMP_NUM_THREADS"
"""torch, MKL, OpenBLAS, NumExpr, scikit-learn and XGBoost use this variable, unless their own variable is
set.
"""

THREADS: Final = (
    OPENMP,
    "VECLIB_MAXIMUM_THREADS",
    "NUMBA_NUM_THREADS",
    "RAYON_NUM_THREADS",
    "POLARS_MAX_THREADS",
    "TF_NUM_INTRAOP_THREADS",
    "TF_NUM_INTEROP_THREADS",
)
"""The variables of the libraries that ignore OPENMP."""

CPU_KERNELS: Final = ("OPENBLAS_CORETYPE", "OPENBLAS_L2_SIZE")
"""Where OpenBLAS misjudges a processor, these choose its routines. They change the last bits of results."""

OFFLINE: Final[Mapping[str, str]] = {
    "HF_HUB_OFFLINE": "1",
    "HF_DATASETS_OFFLINE": "1",
    "HF_EVALUATE_OFFLINE": "1",
    "TRANSFORMERS_OFFLINE": "1",  # for older versions of transformers
    "NO_ALBUMENTATIONS_UPDATE": "1",
    "WANDB_MODE": "offline",
    "YOLO_OFFLINE": "true",
}
"""These libraries send requests to the internet even for files that are on the disk, and retry for minutes.
torch.hub, NLTK and spaCy have no such variable, but fail as soon as a name does not resolve.
"""

CACHES: Final = (
    "HF_HOME",
    "HF_HUB_CACHE",
    "HF_DATASETS_CACHE",
    "HF_ENDPOINT",
    "HF_HUB_DISABLE_XET",
    "HF_HUB_DOWNLOAD_TIMEOUT",
    "HF_HUB_ETAG_TIMEOUT",
    "TRANSFORMERS_CACHE",
    "SENTENCE_TRANSFORMERS_HOME",
    "TORCH_HOME",
    "NLTK_DATA",
    "XDG_CACHE_HOME",
)
"""These variables say where libraries keep pretrained models and how they download them. Tokens are not among
them."""


def thread_limits(number: int, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables for this number of threads. The user's own settings in `environment` take
    precedence.

    If the user sets a number for OpenMP, the other libraries use it too.
    """
    threads = environment.get(OPENMP, "").partition(",")[0] or str(number)
    return {name: environment.get(name) or threads for name in THREADS}
