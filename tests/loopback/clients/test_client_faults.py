"""A client's whole program with the wrong torch, with an app that fails, and around a power failure."""

import pathlib
import signal

import pytest

from edge_agent.client.state import saved_state
from federation.runtime import interface
from tests.fakes import exchange, gated_edge, gpus
from tests.loopback.clients import client_site
from tests.loopback.clients.client_site import APP, SCRIPT, SCRIPTS, Site

federation, edge, site = exchange.federation, gated_edge.edge, client_site.site

# Unlike `gpus.build_driver`, it needs no compiler.
WITH_A_DRIVER = """
import ctypes

class Driver:
    def cuInit(self, flags):
        return 0

    def __getattr__(self, function):
        def answer_with_one(answer, *_):
            ctypes.cast(answer, ctypes.POINTER(ctypes.c_int))[0] = 1
            return 0
        return answer_with_one

class Library(ctypes.CDLL):
    def __new__(cls, name, *_, **__):
        return Driver() if name == "libcuda.so.1" else super().__new__(cls)

ctypes.CDLL = Library
"""


@pytest.mark.slow
def test_a_client_whose_torch_cannot_use_its_gpu_refuses_to_train(
    site: Site, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (packages := tmp_path / "packages").mkdir()
    # An installed framework that can use the GPU without torch would end the check.
    hiding = "import sys\nsys.modules.update(jax_plugins=None, tensorflow=None, xgboost=None, cupy=None)"
    (packages / "sitecustomize.py").write_text(WITH_A_DRIVER + hiding)
    gpus.write_torch(packages, cuda=None)
    monkeypatch.setenv("PYTHONPATH", str(packages))
    monkeypatch.setenv(interface.GPUS_VARIABLE, "1")
    site.write_app(APP)
    with site.client(may_end=True) as process:
        assert process.wait() == 1
    status = site.federation.on_loop(lambda: site.federation.cluster_progress("zurich"))
    assert status.reason == "GpuNotUsable"
    assert "CPU-only build" in status.message


def test_the_hub_learns_the_line_at_which_the_app_has_failed(site: Site) -> None:
    site.write_app(APP.replace('raise KeyError("age")', 'import json; json.loads("")'))
    with site.client():
        site.ask("query.raises")
        site.until(lambda: "JSONDecodeError" in read_message(site))
        assert "job.py" in read_message(site)


def read_message(site: Site) -> str:
    return site.federation.on_loop(lambda: site.federation.cluster_progress("zurich")).message


NOTES_EACH_SYNC = """
def sync(descriptor, real=os.fsync):
    real(descriptor)
    with open("../synced", "a") as names:
        print(os.readlink(f"/proc/self/fd/{descriptor}"), file=names)

os.fsync = sync
"""


@pytest.mark.linux
def test_a_file_that_the_app_writes_is_on_the_disk_before_the_reply_leaves(site: Site) -> None:
    site.write_app(APP + NOTES_EACH_SYNC)
    with site.client():
        site.ask()
        assert "/app/notes.txt" in (site.directory / "state/synced").read_text()


def test_a_lost_listing_of_a_script_that_has_answered_is_reported(site: Site) -> None:
    site.write_app(SCRIPT.format(start="", fit=""), SCRIPTS)
    with site.client():
        site.fit()
    (site.directory / "state/kept" / saved_state.SCRIPT_FILES).unlink()
    with site.client():
        assert site.fit() == 2
        assert not site.federation.progress.is_exact


def test_a_lost_listing_of_a_script_that_has_only_loaded_is_no_loss(site: Site) -> None:
    start = "with open('loads.txt', 'a') as loads: loads.write('loaded')"
    site.write_app(SCRIPT.format(start=start, fit=""), SCRIPTS)
    listing = site.directory / "state/kept" / saved_state.SCRIPT_FILES
    with site.client():
        site.until(listing.exists)
    listing.unlink()
    with site.client():
        assert site.fit() == 1
        assert site.federation.progress.is_exact


def test_the_owner_is_warned_that_a_scripts_last_file_is_removed(
    site: Site, capfd: pytest.CaptureFixture[str]
) -> None:
    site.write_app(SCRIPT.format(start="", fit=""), SCRIPTS)
    with site.client() as process:
        site.fit()
        site.expect_end()
        process.send_signal(signal.SIGTERM)
        process.wait()
    (warning,) = (line for line in capfd.readouterr().err.splitlines() if "results are removed" in line)
    assert "summary.txt" in warning


def test_a_restart_reports_the_apps_lost_variable_and_no_library(
    site: Site, capfd: pytest.CaptureFixture[str]
) -> None:
    handler = "    import tabnanny\n    SEEN.append(1)\n    calls = "
    site.write_app(APP.replace("    calls = ", handler, 1) + "SEEN = []\n")
    for _ in range(2):
        with site.client():
            site.ask()
    (warning,) = (line for line in capfd.readouterr().err.splitlines() if "job.SEEN" in line)
    assert "tabnanny" not in warning


FULL_UNTIL_THE_FIRST_MESSAGE = """
import errno

def sync(descriptor, real=os.fsync):
    is_refused = os.readlink(f"/proc/self/fd/{{descriptor}}").endswith("{refused}")
    if is_refused and not pathlib.Path("notes.txt").exists():
        raise OSError(errno.ENOSPC, "No space left on device")
    real(descriptor)

pathlib.Path("cache.txt").write_text("rows")
os.fsync = sync
"""


@pytest.mark.linux
def test_an_app_starts_although_what_it_has_loaded_cannot_be_synced_yet(site: Site) -> None:
    site.write_app(APP + FULL_UNTIL_THE_FIRST_MESSAGE.format(refused="cache.txt"))
    with site.client():
        assert site.ask().content["seen"]["count"] == 2


@pytest.mark.linux
def test_a_client_that_cannot_create_its_state_reports_the_full_disk(site: Site) -> None:
    site.write_app(APP + FULL_UNTIL_THE_FIRST_MESSAGE.format(refused=""))
    with site.client(may_end=True) as process:
        assert process.wait() == 1
    assert site.federation.on_loop(lambda: site.federation.cluster_progress("zurich")).reason == "StorageFull"
