"""The template `images` trains small local networks of timm, and `pipeline` loads the results."""

from __future__ import annotations

import base64
import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import numpy as np
import pydicom
import pytest
from PIL import Image

import hanse
from tests.process.cli.handout_steps import simulate, type_command
from tests.process.templates.pipelines import ask_pipeline
from tests.process.templates.predictor_calls import ASK

pytestmark = [pytest.mark.process, pytest.mark.torch, pytest.mark.full, pytest.mark.timeout(1800)]

PATIENTS = 45


def write_scans(folder: Path) -> None:
    """Each patient has one scan of pydicom's public CT, with stripes across it or along it."""
    dataset = pydicom.dcmread(Path(pydicom.__file__).parent / "data/test_files/CT_small.dcm")
    plain, stripes = dataset.pixel_array, 1000 * (np.indices((128, 128)) // 16 % 2)
    for name, pattern in zip(("across", "along"), stripes, strict=True):
        (folder / name).mkdir(parents=True)
        for number in range(PATIENTS):
            dataset.PatientID = f"SECRET-{name}-{number}"
            dataset.PixelData = np.roll(plain + pattern, number, (0, 1)).astype("<i2").tobytes()
            dataset.save_as(folder / name / f"IM{number}")


def write_base(folder: Path) -> None:
    import timm
    import torch

    torch.manual_seed(0)
    base = timm.create_model("test_resnet", pretrained_cfg_overlay={"input_size": (3, 32, 32)})
    timm.models.save_for_hf(base, folder, safe_serialization=True)


def ask_predictor(results: Path, image: Path) -> dict[str, Any]:
    question = json.dumps([{"image": base64.b64encode(image.read_bytes()).decode()}])
    command = [sys.executable, "-c", ASK, str(results), question]
    return json.loads(subprocess.check_output(command, cwd=results.parent))[0]


def compare_with_pipeline(results: Path) -> None:
    """The image is noise, and not square. So another crop or standardization gives another probability."""
    image = results.parent / "noise.png"
    Image.fromarray(np.random.default_rng(0).integers(0, 256, (40, 90, 3), np.uint8)).save(image)
    served, loaded = ask_predictor(results, image), ask_pipeline("image-classification", results, str(image))
    assert loaded["label"] == served["class"]
    assert 1 - loaded["score"] == pytest.approx(1 - served["probability"], rel=0.01, abs=1e-6)


@pytest.mark.promise("The result of the template `images` loads with `pipeline`")
def test_a_last_layer_answers_alike_in_pipeline_and_server(tmp_path: Path) -> None:
    write_base(tmp_path / "base")
    generator = np.random.default_rng(1)
    for name, brightest in (("dim", 252), ("bright", 256)):  # so alike that no probability is near 1
        (tmp_path / "photos" / name).mkdir(parents=True)
        for number in range(PATIENTS):
            noise = generator.integers(0, brightest, (40, 90, 3), np.uint8)
            Image.fromarray(noise).save(tmp_path / "photos" / name / f"{number}.png")
    project = hanse.new(tmp_path / "study", partition=tmp_path / "photos", base=tmp_path / "base")
    type_command(tmp_path, "app", "lock", project / "app")
    card = simulate(tmp_path, project, "--keep", "run", "--set=spec.app.runConfig.penalty=0.1")

    assert "fc.weight" in card["arrays"] and "bn1.weight" not in card["arrays"]
    compare_with_pipeline(card["results"])


def test_a_whole_network_learns_from_dicom_and_no_tag_leaves(tmp_path: Path) -> None:
    write_base(tmp_path / "base")
    write_scans(tmp_path / "scans")
    project = hanse.new(tmp_path / "study", partition=tmp_path / "scans", base=tmp_path / "base")
    type_command(tmp_path, "app", "lock", project / "app")
    settings = ("tune=all", "learning-rate=0.01", "local-steps=4")
    card = simulate(
        tmp_path, project, "--keep", "run", *(f"--set=spec.app.runConfig.{key}" for key in settings)
    )

    assert card["kept_metrics"]["Evaluate"]["metrics"]["accuracy"] > 0.9
    assert "bn1.running_var" in card["arrays"] and "bn1.num_batches_tracked" not in card["arrays"]
    assert "each stretched" in card["data_use"]["notes"][0]
    outputs = [*card["results"].glob("*.json*"), *card["results"].glob("logs/*.log")]
    assert not [file for file in outputs if b"SECRET" in file.read_bytes()]
    assert ask_predictor(card["results"], tmp_path / "scans/along/IM0")["class"] == "along"
    compare_with_pipeline(card["results"])
