"""Brings every scan to one orientation, spacing and intensity scale, and a mask back to its scan's grid.

Training and serving both use this module, so the model sees a new scan as it saw those of its training.
"""

import nibabel
import numpy as np
import torch
from nibabel import orientations
from torch.nn import functional

SPACING_MM = 3.0
SIZE_STEP = 4  # the U-Net halves each side twice


def to_input(scan: nibabel.Nifti1Image) -> torch.Tensor:
    """Return a tensor of the shape [1, 1, x, y, z]."""
    if len(scan.shape) != 3:
        raise ValueError(f"the scan has {len(scan.shape)} dimensions, and the model takes 3")
    volume = _resample(nibabel.as_closest_canonical(scan), "trilinear")
    return (volume - volume.mean()) / volume.std().clamp(min=1e-6)


def to_target(labels: nibabel.Nifti1Image) -> torch.Tensor:
    """Return each voxel's class. The hospitals label a lesion with 2 or with 3."""
    return _resample(nibabel.as_closest_canonical(labels), "nearest-exact")[:, 0].long().clamp(max=2)


def to_mask(scores: torch.Tensor, scan: nibabel.Nifti1Image) -> nibabel.Nifti1Image:
    """Return the best class of each voxel, with the scan's own shape and affine."""
    scores = functional.interpolate(scores, nibabel.as_closest_canonical(scan).shape, mode="trilinear")
    back = orientations.ornt_transform(orientations.axcodes2ornt("RAS"), nibabel.io_orientation(scan.affine))
    classes = nibabel.apply_orientation(scores[0].argmax(0).numpy().astype(np.uint8), back)
    return nibabel.Nifti1Image(classes, scan.affine)


def _resample(image: nibabel.Nifti1Image, mode: str) -> torch.Tensor:
    lengths_mm = np.multiply(image.shape, image.header.get_zooms())
    size = [SIZE_STEP * max(2, round(length / SPACING_MM / SIZE_STEP)) for length in lengths_mm]
    values = torch.from_numpy(np.ascontiguousarray(image.get_fdata(dtype=np.float32)))
    return functional.interpolate(values[None, None], size, mode=mode)
