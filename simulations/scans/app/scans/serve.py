"""The predictor: a scan goes in, and its mask comes out."""

from pathlib import Path

import nibabel
import numpy as np
import torch

from scans import model, volumes


class Segmenter:
    description = "a mask in which 1 is the organ and 2 its lesion"
    inputs = {"scan": ("FILE", [".nii.gz", ".nii"])}
    outputs = {"mask": ("FILE", [".nii.gz"]), "lesion_ml": "FP64"}

    def __init__(self, arrays: dict):
        self.net = model.UNet()
        self.net.load_state_dict({name: torch.tensor(values) for name, values in arrays.items()})

    def __call__(self, inputs: dict, directory: Path) -> dict:
        scan = nibabel.load(inputs["scan"])
        with torch.no_grad():
            mask = volumes.to_mask(self.net(volumes.to_input(scan)), scan)
        nibabel.save(mask, directory / "mask.nii.gz")
        voxel_ml = np.prod(scan.header.get_zooms()) / 1000
        return {"mask": directory / "mask.nii.gz", "lesion_ml": float((mask.dataobj == 2).sum() * voxel_ml)}
