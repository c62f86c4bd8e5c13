"""Tests for the child's end of the parent_death."""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import threading

import pytest

from federation.system import parent_death

ROOT = pathlib.Path(__file__).parents[4]


def test_the_process_ends_when_the_pipe_closes() -> None:
    """Without a callback the end is at once, with the exit code that tells it."""
    ended: list[int] = []
    read_end, write_end = os.pipe()
    watcher = parent_death.hold(descriptor=read_end, end_process=ended.append)
    assert watcher is not None
    assert ended == []
    os.close(write_end)
    watcher.join()
    os.close(read_end)
    assert ended == [parent_death.EXIT_CODE]


def test_the_callback_comes_first() -> None:
    """A program may end cleanly; it is ended by force only after the bound."""
    order: list[object] = []
    read_end, write_end = os.pipe()
    watcher = parent_death.hold(
        lambda: order.append("callback"), clean_end_seconds=0, descriptor=read_end, end_process=order.append
    )
    assert watcher is not None
    os.close(write_end)
    watcher.join()
    os.close(read_end)
    assert order == ["callback", parent_death.EXIT_CODE]


@pytest.mark.filterwarnings(
    "ignore::pytest.PytestUnhandledThreadExceptionWarning"
)  # the thread's raise is the case
def test_a_callback_that_raises_does_not_keep_the_process() -> None:
    """The process ends even if the callback raises an exception."""
    ended = threading.Event()
    read_end, write_end = os.pipe()

    def fails() -> None:
        raise RuntimeError("broken callback")

    watcher = parent_death.hold(fails, descriptor=read_end, end_process=lambda _: ended.set())
    assert watcher is not None
    os.close(write_end)
    watcher.join()
    os.close(read_end)
    assert ended.is_set()


def test_no_lifeline_without_a_pipe() -> None:
    """In a pod stdin is /dev/null, whose end of file means nothing."""
    null = os.open(os.devnull, os.O_RDONLY)
    assert parent_death.hold(descriptor=null) is None
    os.close(null)


def test_a_real_process_ends_with_its_parent() -> None:
    """A process deep in its work ends when the other end of its stdin is closed."""
    program = (
        "from federation.system import parent_death; import time; "
        "parent_death.hold(); print('up', flush=True); time.sleep(600)"
    )
    with subprocess.Popen(
        [sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=ROOT
    ) as process:
        assert process.stdout is not None
        assert process.stdin is not None
        assert process.stdout.readline() == b"up\n"
        process.stdin.close()
        assert process.wait() == parent_death.EXIT_CODE


def test_a_program_that_reads_its_input_comes_to_an_end() -> None:
    """It has its parent's stdin, which never gets any data."""
    program = (
        "from federation.system import parent_death; import subprocess; "
        "parent_death.hold(); subprocess.run(['cat'], check=True); print('read', flush=True)"
    )
    with subprocess.Popen(
        [sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=ROOT
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"read\n"


@pytest.mark.parametrize(("handler", "seconds"), [("print", 60), ("threading.Event().wait", 2)])
def test_a_process_leaves_in_order(handler: str, seconds: float) -> None:
    """What an app registered runs, and neither it nor a thread of the app's keeps the process for ever."""
    program = (
        "from federation.system import parent_death; import atexit, threading; "
        f"atexit.register({handler}); atexit.register(print, 'sent'); "
        "threading.Thread(target=threading.Event().wait).start(); "
        f"parent_death.leave(7, seconds={seconds})"
    )
    done = subprocess.run([sys.executable, "-u", "-c", program], capture_output=True, cwd=ROOT, check=False)
    assert (done.returncode, done.stdout.split()) == (7, [b"sent"])


def test_a_pool_that_an_app_left_open_keeps_nobody() -> None:
    """The pool's workers are terminated, as Python does at exit, before the process waits for them."""
    program = (
        "from federation.system import parent_death; from concurrent import futures; "
        "pool = futures.ProcessPoolExecutor(1); pool.submit(print, 'worked').result(); "
        "parent_death.leave(7, seconds=600)"
    )
    done = subprocess.run([sys.executable, "-u", "-c", program], cwd=ROOT, check=False)
    assert done.returncode == 7


FIRST = (
    "import sys, threading\n"
    "from federation.system import parent_death\n"
    "parent_death.exit_on_sigterm()\n"
    "print('up', flush=True)\n"
    "threading.Event().wait()\n"
)


@pytest.mark.machine
def test_the_first_process_of_a_container_ends_when_it_is_asked() -> None:
    """The process runs in a new PID namespace. There the kernel delivers SIGTERM only to a process with a
    handler for it.
    """
    namespace = ("unshare", "--user", "--map-root-user", "--pid", "--fork", "--kill-child")
    if (
        shutil.which("unshare") is None
        or subprocess.run([*namespace, "true"], capture_output=True).returncode
    ):
        pytest.skip("no namespace of processes can be made here")
    argv = [*namespace, sys.executable, "-c", FIRST]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True, cwd=ROOT) as outer:
        assert outer.stdout is not None
        assert outer.stdout.readline() == "up\n"
        (first,) = pathlib.Path(f"/proc/{outer.pid}/task/{outer.pid}/children").read_text().split()
        try:
            os.kill(int(first), signal.SIGTERM)
            assert outer.wait() == 128 + signal.SIGTERM
        finally:
            outer.kill()
