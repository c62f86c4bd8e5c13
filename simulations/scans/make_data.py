"""Writes the synthetic scans and labels of three hospitals, and a few new scans without labels."""

import dataclasses
from pathlib import Path

import nibabel
import numpy as np

HERE = Path(__file__).parent
FIELD_OF_VIEW_MM = 96
CASES, NEW_CASES = 32, 3


@dataclasses.dataclass(frozen=True)
class Site:
    """How a hospital scans and labels."""

    spacing_mm: tuple[float, float, float] = (2, 2, 2)
    intensity_scale: float = 100
    is_flipped: bool = False
    lesion_label: int = 2


SITES = {
    "north": Site(),
    "south": Site(spacing_mm=(2, 2, 4), intensity_scale=900),
    "west": Site(is_flipped=True, lesion_label=3),
}


def draw_case(site: Site, rng: np.random.Generator) -> tuple[nibabel.Nifti1Image, nibabel.Nifti1Image]:
    """Return a noisy scan with a bright ellipsoid and a dark ball in it, and its labels."""
    axes = [np.arange(step / 2, FIELD_OF_VIEW_MM, step) for step in site.spacing_mm]
    points = np.stack(np.meshgrid(*axes, indexing="ij"), axis=-1)
    center, radii = rng.uniform(38, 58, 3), rng.uniform(22, 32, 3)
    is_organ = (((points - center) / radii) ** 2).sum(-1) < 1
    is_lesion = np.linalg.norm(points - center - rng.uniform(-6, 6, 3), axis=-1) < rng.uniform(8, 13)
    scan = (1 + is_organ - 0.6 * is_lesion + rng.normal(0, 0.3, is_organ.shape)) * site.intensity_scale
    labels = np.where(is_lesion, site.lesion_label, is_organ)
    signs = (-1, -1, 1) if site.is_flipped else (1, 1, 1)
    affine = np.diag([*np.multiply(signs, site.spacing_mm), 1])
    return nibabel.Nifti1Image(scan.astype(np.int16), affine), nibabel.Nifti1Image(
        labels.astype(np.uint8), affine
    )


def save(image: nibabel.Nifti1Image, file: Path) -> None:
    """Write an image, and create its folder."""
    file.parent.mkdir(parents=True, exist_ok=True)
    nibabel.save(image, file)


def main() -> None:
    """Write the same files each time."""
    rng = np.random.default_rng(0)
    for name, site in SITES.items():
        for number in range(CASES):
            for folder, image in zip(("images", "labels"), draw_case(site, rng), strict=True):
                save(image, HERE / "edges" / name / "data" / folder / f"case-{number:02}.nii.gz")
    for number, site in zip(range(NEW_CASES), SITES.values(), strict=True):
        save(draw_case(site, rng)[0], HERE / "new-scans" / f"new-{number}.nii.gz")
    print(f"wrote {CASES} cases for each of {', '.join(SITES)}, and {HERE / 'new-scans'}")


if __name__ == "__main__":
    main()
