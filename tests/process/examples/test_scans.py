"""simulations/scans and its guide, from comparing the sites to the mask of a real volume."""

import os
import re
import runpy
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import nibabel
import numpy as np
import pytest
from nibabel import testing

from tests.process import running

pytestmark = [pytest.mark.torch, pytest.mark.process, pytest.mark.full, pytest.mark.timeout(1800)]

GUIDE = (running.ROOT / "docs/guide/scans.md").read_text("utf-8")
REAL_VOLUME = Path(os.environ.get("HANSE_TEST_VOLUME") or testing.data_path / "anatomical.nii")
"""A T1 scan of a brain, from nibabel's package."""
CLIENTS = running.ROOT / ".venv-model-clients/bin/python"
TRITON = """
import pathlib, sys, numpy, tritonclient.http as triton
scan = triton.InferInput("scan", [1], "BYTES")
scan.set_data_from_numpy(numpy.array([pathlib.Path("scan.nii.gz").read_bytes()], object))
answer = triton.InferenceServerClient(sys.argv[1], network_timeout=600).infer("scans", [scan])
pathlib.Path("mask.nii.gz").write_bytes(answer.as_numpy("mask")[0])
"""


def follow(place: Path, beginning: str) -> running.Run:
    """Run the guide's command that begins with these words."""
    (command,) = re.findall(rf"^    hanse ({beginning}.*)$", GUIDE, re.MULTILINE)
    done = running.complete(place, *shlex.split(command))
    assert done.process.returncode == 0, done.diagnostics()
    return done


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("scans")
    example = shutil.copytree(running.ROOT / "simulations/scans", place / "simulations/scans")
    runpy.run_path(str(example / "make_data.py"), run_name="__main__")
    return place


@pytest.fixture(scope="module")
def run(place: Path) -> Path:
    follow(place, "simulate")
    return max(place.glob("hanse-runs/scans-*"))


def test_the_comparison_prints_what_the_guide_shows(place: Path) -> None:
    (shown,) = re.findall(r"```text\n(.*?)```", GUIDE, re.DOTALL)
    assert shown in follow(place, "datasets compare").stdout


def test_the_masks_of_a_site_with_another_orientation_match_its_labels(place: Path, run: Path) -> None:
    data = place / "simulations/scans/edges/west/data"
    assert running.complete(place, "predict", run, data / "images", "--to", "west").process.returncode == 0
    mask, labels = (nibabel.load(folder / "case-00.nii.gz") for folder in (place / "west", data / "labels"))
    np.testing.assert_array_equal(mask.affine, labels.affine)
    for found, drawn in ((1, 1), (2, 3)):
        is_found, is_drawn = mask.get_fdata() == found, labels.get_fdata() == drawn
        assert 2 * (is_found & is_drawn).sum() / (is_found.sum() + is_drawn.sum()) > 0.7


def test_the_guide_reaches_a_verdict_a_handout_and_masks(place: Path, run: Path) -> None:
    follow(place, "report")
    page = (run / "report.html").read_text()
    assert "dice-lesion" in page and "cannot say" not in page
    follow(place, "handout")
    assert "predicted 3 of 3 files" in follow(place, "predict").stdout


@pytest.mark.parametrize("way", ["predict", "curl", "triton"])
def test_a_real_volume_gets_the_mask_of_a_plain_script(
    place: Path, run: Path, tmp_path: Path, start, way: str
) -> None:
    if way == "triton" and not CLIENTS.exists():
        pytest.skip("python3 tools/environment.py .venv-model-clients model-clients")
    nibabel.save(scan := nibabel.load(REAL_VOLUME), tmp_path / "scan.nii.gz")
    shutil.copy(run / "model.safetensors", tmp_path)
    (script,) = re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)
    with_app = os.environ | {"PYTHONPATH": str(place / "simulations/scans/app")}
    subprocess.run([sys.executable, "-c", script], cwd=tmp_path, env=with_app, check=True)
    expected = nibabel.load((tmp_path / "mask.nii.gz").rename(tmp_path / "plain.nii.gz"))

    if way == "predict":
        running.complete(tmp_path, "predict", run, "scan.nii.gz", "--to", "masks")
        (tmp_path / "masks/scan.nii.gz").rename(tmp_path / "mask.nii.gz")
    else:
        server = start("serve", run, "--port", 0)
        server.until(lambda: "for a form" in server.stdout, "it prints the command")
        curl = shlex.split(re.findall(r"curl .*", server.stdout)[0])
        triton = [CLIENTS, "-c", TRITON, re.findall(r"127\.0\.0\.1:\d+", server.stdout)[0]]
        subprocess.run(curl if way == "curl" else triton, cwd=tmp_path, check=True)
    mask = nibabel.load(tmp_path / "mask.nii.gz")
    assert mask.shape == scan.shape and mask.get_fdata().any()
    np.testing.assert_allclose(mask.affine, scan.affine)
    np.testing.assert_array_equal(mask.get_fdata(), expected.get_fdata())
