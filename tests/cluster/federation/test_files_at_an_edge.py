"""An edge serves a predictor that takes a real volume and returns its mask, with numpy alone."""

import base64
import gzip
import json
import os
from pathlib import Path

import nibabel
import numpy as np
import pytest
from nibabel import testing

from tests.cluster.federation import packaged_app
from tests.cluster.federation.trainings import HUB, Clusters
from tests.cluster.federation.versioned_services import AT_EDGE, NAME, await_status
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]

REAL_VOLUME = Path(os.environ.get("HANSE_TEST_VOLUME") or testing.data_path / "anatomical.nii")
PYPROJECT = federations.PYPROJECT + '[tool.hanse]\npredictor = "tiny.client_app:Threshold"\n'
PREDICTOR = '''

import gzip


class Threshold:
    """Marks the voxels above the mean of an uncompressed NIfTI-1 file of int16, and keeps its header."""

    inputs, outputs = {"scan": ("FILE", [".nii"])}, {"mask": ("FILE", [".nii.gz"])}

    def __init__(self, arrays):
        pass

    def __call__(self, inputs, directory):
        content = inputs["scan"].read_bytes()
        voxels = np.frombuffer(content, "<i2", offset=352)
        mask = (voxels > voxels.mean()).astype("<i2")
        (directory / "mask.nii.gz").write_bytes(gzip.compress(content[:352] + mask.tobytes(), 1))
        return {"mask": directory / "mask.nii.gz"}
'''
ASK = """
import base64, glob, json, sys, time, urllib.request
mask = urllib.request.urlopen(sys.argv[1], base64.b64decode(sys.stdin.read()), timeout=300).read()
while glob.glob("/tmp/hanse-uploads-*/content/*"):
    time.sleep(0.1)
print(json.dumps(base64.b64encode(mask).decode()))
"""
"""It runs in the server's own pod, so that it can also wait until no upload is left."""


def test_a_volume_gets_its_mask_and_affine_at_an_edge(clusters: Clusters) -> None:
    edge, real = clusters.edges[0], nibabel.load(REAL_VOLUME)
    scan = nibabel.Nifti1Image(real.get_fdata().astype("<i2"), real.affine)
    clusters.offer(edge, NAME, rules=[{"name": "all", "datasets": [NAME], "serve": "Allow"}])
    app = {"client_app": federations.CLIENT_APP + PREDICTOR, "pyproject": PYPROJECT}
    clusters.train(NAME, clusters={"minimum": 1}, **app)
    spec = {"model": {"training": NAME}, "clusters": {}, "resources": {"requests": {"cpu": "50m"}}}
    clusters.apply(HUB, packaged_app.resource("ModelService", NAME, spec))
    await_status(clusters, "Serving", "2", (edge,))

    url = f"http://127.0.0.1:8080/v2/models/{NAME}/infer"
    command = ("exec", "-i", "-n", "hanse", f"deployment/{AT_EDGE}", "--", "python3", "-c", ASK, url)
    printed = clusters.kubectl(edge, *command, stdin=base64.b64encode(scan.to_bytes()).decode())
    mask = nibabel.Nifti1Image.from_bytes(gzip.decompress(base64.b64decode(json.loads(printed))))
    np.testing.assert_allclose(mask.affine, real.affine)
    np.testing.assert_array_equal(mask.get_fdata(), scan.get_fdata() > scan.get_fdata().mean())
