"""Restricts gRPC to TLS 1.3, for which its Python API has no option.

gRPC reads GRPC_SSL_CIPHER_SUITES once: up to 1.85 when `grpc` is imported, and from 1.86 on at first use. So
the variable must stay set. The list applies only to TLS 1.2.

Here it contains one suite that needs an RSA certificate. All certificates of a federation are ECDSA, so every
TLS 1.2 handshake fails. Child processes inherit the variable. This module does not import grpc, and must be
imported before it. If that did not happen, the server's interceptor still denies calls over older versions of
TLS, and processes call `require()` when they start.

GRPC_ENABLE_FORK_SUPPORT is read at the same time and is also set here. gRPC's fork handlers abort a child
process if another thread is running, and apps do fork, to load data or to compute on all CPUs. Such
children do not use gRPC and need no handlers.

So is GRPC_VERBOSITY, unless the user has set it. Without it, gRPC writes a line to standard error for each
connection that ends with GOAWAY. Hanse logs lost links itself.

Source: grpc issues 28382 and 37305; tests/loopback/trust/test_trust_tls.py tests both cases.

Certificates from cert-manager therefore need `privateKey.algorithm: ECDSA`.
"""

from __future__ import annotations

import os
import sys
from typing import Final

VARIABLE: Final = "GRPC_SSL_CIPHER_SUITES"
FORK_VARIABLE: Final = "GRPC_ENABLE_FORK_SUPPORT"
RSA_ONLY_SUITE: Final = "ECDHE-RSA-AES128-GCM-SHA256"


class Tls12NotExcluded(RuntimeError):
    """The process imported grpc before federation.trust, so its channels would accept TLS 1.2."""


def set_variables() -> None:
    """Set what gRPC reads. Call it again after replacing the process's environment."""
    os.environ[VARIABLE] = RSA_ONLY_SUITE
    os.environ[FORK_VARIABLE] = "0"
    os.environ.setdefault("GRPC_VERBOSITY", "ERROR")


EXCLUDED: Final = "grpc" not in sys.modules or os.environ.get(VARIABLE) == RSA_ONLY_SUITE
"""Whether the variable was set in time for every version of gRPC."""
set_variables()


def require() -> None:
    """Check that this process uses only TLS 1.3. Call it when a process starts.

    Raises: Tls12NotExcluded.
    """
    if not EXCLUDED or os.environ.get(VARIABLE) != RSA_ONLY_SUITE:
        raise Tls12NotExcluded(
            "grpc would accept TLS 1.2, because it was imported first or its variable was removed; "
            f"import federation.trust first, or start the process with {VARIABLE}={RSA_ONLY_SUITE}"
        )
