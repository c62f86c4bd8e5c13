"""What `hanse datasets compare` counts about each case. Only counts of these values leave a hospital."""

from pathlib import Path

import nibabel
import numpy as np


def describe(scan_file: Path) -> dict:
    scan, label_file = nibabel.load(scan_file), scan_file.parents[1] / "labels" / scan_file.name
    labels = np.unique(nibabel.load(label_file).dataobj) if label_file.exists() else []
    return {
        "pixel_mm": min(scan.header.get_zooms()),
        "slice_mm": max(scan.header.get_zooms()),
        "orientation": "".join(nibabel.aff2axcodes(scan.affine)),
        "median_intensity": np.median(scan.get_fdata()),
        "labels": " ".join(str(int(label)) for label in labels),
    }
