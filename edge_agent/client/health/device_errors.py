"""Ends a client after an error that CUDA keeps until its process ends, a *sticky* error.

The failed message gets its error reply, as in Flower. The process ends when the next message arrives. The
agent restarts it from its saved state, and the new process gets that message.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import threading

from flwr.app import Context, Message

from edge_agent import gpu_check
from edge_agent.client import config, shutdown
from federation.telemetry import logs

log = logs.get_logger(__name__)

_ERROR_CLASSES = frozenset({"AcceleratorError", "CUDARuntimeError", "CUDADriverError"})
"""The classes of torch and CuPy for a device's errors, also on AMD's GPUs. OutOfMemoryError is not one."""

_is_broken = threading.Event()
"""It belongs to the process, which the clients of a simulation's pool share."""


def guard(app: shutdown.App) -> shutdown.App:
    """Return the app, wrapped so that it is never called in a broken process."""

    def call_app(message: Message, context: Context) -> object:
        if _is_broken.is_set():
            log.error("client restarts", detail=config.DEVICE_FAILURE)
            os._exit(config.DEVICE_FAILED)  # the exit handlers of libraries would use the GPU
        try:
            reply = app(message, context)
        except Exception as error:
            if is_sticky(error):
                _is_broken.set()
            raise
        if isinstance(reply, Message) and reply.has_error() and is_sticky(None):  # the app has caught it
            _is_broken.set()
        return reply

    return call_app


def is_sticky(error: BaseException | None) -> bool:
    """Ask NVIDIA's driver, if the app has loaded it. Otherwise judge by the classes of the error's chain."""
    with contextlib.suppress(OSError, AttributeError):
        return _has_broken_context(ctypes.CDLL(gpu_check.LIBRARY, mode=os.RTLD_NOLOAD))
    visited = set()
    while error is not None and id(error) not in visited:
        if any(kind.__name__ in _ERROR_CLASSES for kind in type(error).__mro__):
            return True
        visited.add(id(error))
        error = error.__cause__ or error.__context__
    return False


def _has_broken_context(driver: ctypes.CDLL) -> bool:
    """Try the primary context of each GPU in use. After a sticky error, all work in it returns that error."""
    count = ctypes.c_int()
    driver.cuDeviceGetCount(ctypes.byref(count))  # it stays 0 if nobody has started the driver
    for number in range(count.value):
        device, flags, is_active, context = ctypes.c_int(), ctypes.c_uint(), ctypes.c_int(), ctypes.c_void_p()
        driver.cuDeviceGet(ctypes.byref(device), number)
        if driver.cuDevicePrimaryCtxGetState(device, ctypes.byref(flags), ctypes.byref(is_active)):
            return True
        if not is_active.value:
            continue
        if driver.cuDevicePrimaryCtxRetain(ctypes.byref(context), device):
            return True
        if driver.cuCtxPushCurrent_v2(context) or driver.cuCtxSynchronize():
            return True
        driver.cuCtxPopCurrent_v2(ctypes.byref(context))
        driver.cuDevicePrimaryCtxRelease_v2(device)
    return False
