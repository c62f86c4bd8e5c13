"""The environment variables that a local process inherits from the one that starts it."""

from __future__ import annotations

import re
from collections.abc import Mapping

from federation.apps import breakpoints
from federation.apps import environment as app_environment
from federation.system import failpoints, library_settings, paused_clock
from federation.wire.network import proxies

INHERITED_ENVIRONMENT = (
    "PATH",
    "HOME",
    "LANG",
    "LC_ALL",
    "LC_CTYPE",
    "TMPDIR",
    "SSL_CERT_FILE",
    "TZ",
    "PYTHONPATH",
    app_environment.VARIABLE,
    "VIRTUAL_ENV",
    "LD_LIBRARY_PATH",
    "GRPC_VERBOSITY",
    *proxies.VARIABLES,
    *library_settings.THREADS,
    *library_settings.CACHES,
    *library_settings.OFFLINE,
    breakpoints.VARIABLE,
    paused_clock.VARIABLE,
    failpoints.VARIABLE,
    "HANSE_SNAPSHOT_RULE",  # for tests, see coordinator/aggregator/resume/snapshots.py
)
"""The variables that a program needs to start."""

SANDBOX_PREFIXES = (
    "OMP_",
    "OPENBLAS_",
    "MKL_",
    "NUMEXPR_",
    "CUDA_",
    "NVIDIA_",
    "DYLD_",
    "KMP_",
    "PYTORCH_",
    "NCCL_",
)
"""The settings of libraries that also reach a machine's sandboxes."""

LIBRARY_PREFIXES = (
    *SANDBOX_PREFIXES,
    *("CUBLAS_", "CUBLASLT_", "CUDNN_", "CUPY_", "TRITON_", "NUMBA_", "GLOO_"),
    *("HIP_", "ROCR_", "ROCM_", "HSA_", "MIOPEN_", "RCCL_"),
    *("ZE_", "SYCL_", "ONEAPI_", "ONEDNN_", "DNNL_"),
    *("TORCH_", "TORCHINDUCTOR_", "TORCHDYNAMO_", "TF_", "XLA_", "JAX_", "KERAS_", "MLX_"),
    *("TRANSFORMERS_", "TOKENIZERS_", "ACCELERATE_", "FSDP_", "BNB_", "XGBOOST_", "SKLEARN_"),
)
"""The settings with which a program computes like its parent."""

_OF_TERRAFORM = ("TF_VAR_", "TF_CLI_", "TF_CLOUD_", "TF_HTTP_", "TF_TOKEN_", "TF_ENCRYPTION")
"""Terraform has the prefix of TensorFlow, and its variables often have credentials."""

_CREDENTIAL_NAME = re.compile(r"SECRET|PASSW|CREDENTIAL|(TOKEN|KEY|AUTH|_PASS|_PWD|_PAT)(_|$)")
_URL_WITH_LOGIN = re.compile(r"://[^/\s]*@")


def inherited(environment: Mapping[str, str]) -> dict[str, str]:
    needed = {name: value for name, value in environment.items() if name in INHERITED_ENVIRONMENT}
    return select_settings(environment, LIBRARY_PREFIXES) | needed


def select_settings(environment: Mapping[str, str], prefixes: tuple[str, ...]) -> dict[str, str]:
    """Return the variables with these prefixes, without those that look like credentials."""
    return {
        name: value
        for name, value in environment.items()
        if _is_setting(name, prefixes)
        and not _CREDENTIAL_NAME.search(name.upper())
        and not _URL_WITH_LOGIN.search(value)
    }


def list_withheld(environment: Mapping[str, str]) -> list[str]:
    """Return the names of the libraries' variables that are not inherited."""
    names = environment.keys() - inherited(environment).keys()
    return sorted(name for name in names if _is_setting(name, LIBRARY_PREFIXES) or name == "HF_TOKEN")


def _is_setting(name: str, prefixes: tuple[str, ...]) -> bool:
    return name.startswith(prefixes) and not name.startswith(_OF_TERRAFORM)
