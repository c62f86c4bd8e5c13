"""The template `images` reads a file as a viewer shows it, or names why it does not use it."""

from __future__ import annotations

import io
import runpy
import struct
import zlib
from pathlib import Path
from typing import Any

import numpy as np
import pydicom
import pytest
from PIL import Image

from hanse.common.installed import bundled

MODULES = bundled.SIMULATIONS / "templates/images/app/images"
pixels, folders = (runpy.run_path(str(MODULES / name)) for name in ("pixels.py", "folders.py"))
PUBLIC_FILES = Path(pydicom.__file__).parent / "data/test_files"
RAMP = np.tile(np.linspace(0, 4095, 40), (40, 1))


def read(content: bytes, value_range: tuple[float, float] | None = None) -> np.ndarray:
    return np.asarray(pixels["read"](io.BytesIO(content), value_range).image, int)


def encode(values: np.ndarray, kind: str, **options: Any) -> bytes:
    Image.fromarray(values).save(file := io.BytesIO(), kind, **options)
    return file.getvalue()


def encode_16_bit_colours(values: np.ndarray) -> bytes:
    """Pillow cannot write them."""
    rows = b"".join(b"\0" + np.repeat(row, 3).astype(">u2").tobytes() for row in values)
    chunks = [
        b"IHDR" + struct.pack(">IIBBBBB", 40, 40, 16, 2, 0, 0, 0),
        b"IDAT" + zlib.compress(rows),
        b"IEND",
    ]
    return b"\x89PNG\r\n\x1a\n" + b"".join(
        (len(chunk) - 4).to_bytes(4) + chunk + zlib.crc32(chunk).to_bytes(4) for chunk in chunks
    )


def change(name: str, **tags: object) -> bytes:
    dataset = pydicom.dcmread(PUBLIC_FILES / name)
    for tag, value in tags.items():
        setattr(dataset, tag, value)
    dataset.save_as(file := io.BytesIO())
    return file.getvalue()


@pytest.mark.parametrize(
    ("dtype", "kind", "odd"),
    [("uint16", "PNG", 65535), ("float32", "TIFF", np.nan), ("float32", "TIFF", -1e30)],
)
def test_one_odd_pixel_does_not_change_the_others(dtype: str, kind: str, odd: float) -> None:
    values = RAMP.astype(dtype)
    values[0, 20] = odd
    assert read(encode(values, kind))[1, :, 0] == pytest.approx(np.linspace(0, 255, 40), abs=1)


def test_a_small_spot_on_a_plain_ground_stays() -> None:
    values = np.zeros((40, 40), np.uint16)
    values[3, 3] = 900
    assert read(encode(values, "PNG"))[3, 3, 0] == 255


def test_a_value_range_keeps_the_level_of_an_image() -> None:
    dark = encode((RAMP / 4).astype(np.uint16), "PNG")
    assert pixels["read"](io.BytesIO(dark)).is_stretched
    assert read(dark, pixels["parse_range"]("0, 4095")).max() == 64


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (
            encode(np.uint16(RAMP), "TIFF", save_all=True, append_images=[Image.new("I;16", (40, 40))]),
            "STACK",
        ),
        (encode_16_bit_colours(RAMP), "DARK_COLOUR"),
        (encode(np.uint8(RAMP), "PNG")[:60], "DAMAGED"),
        ((PUBLIC_FILES / "rtdose.dcm").read_bytes(), "STACK"),
        ((PUBLIC_FILES / "rtplan.dcm").read_bytes(), "NO_IMAGE"),
        ((PUBLIC_FILES / "MR_truncated.dcm").read_bytes(), "DAMAGED"),
        ((PUBLIC_FILES / "MR_small_jpeg_ls_lossless.dcm").read_bytes(), "COMPRESSED"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_file_that_would_be_misread_is_refused(content: bytes, reason: str) -> None:
    with pytest.raises(pixels["Unreadable"]) as refusal:
        read(content)
    assert refusal.value.reason.name == reason


def test_colours_that_use_all_16_bits_are_read() -> None:
    assert read(encode_16_bit_colours(RAMP * 16)).max() == 255


def test_a_ct_is_rescaled_and_shown_through_its_window() -> None:
    """The expected values follow the linear function of DICOM PS3.3, C.11.2.1.2."""
    hounsfield = pydicom.dcmread(PUBLIC_FILES / "CT_small.dcm").pixel_array - 1024.0
    expected = 255 * ((hounsfield - 39.5) / 399 + 0.5).clip(0, 1)
    window = {"WindowCenter": [40, 600], "WindowWidth": [400, 2000]}
    assert read(change("CT_small.dcm", **window))[..., 0] == pytest.approx(expected, abs=0.6)
    inverted = change("CT_small.dcm", PhotometricInterpretation="MONOCHROME1", **window)
    assert read(inverted)[..., 0] == pytest.approx(255 - expected, abs=0.6)


@pytest.mark.parametrize("name", ["MR_small_RLE.dcm", "MR_small_bigendian.dcm", "MR_small_jp2klossless.dcm"])
def test_each_encoding_gives_the_same_image(name: str) -> None:
    assert (read((PUBLIC_FILES / name).read_bytes()) == read(change("MR_small.dcm"))).all()


@pytest.mark.parametrize(
    "name", ["examples_palette.dcm", "SC_ybr_full_422_uncompressed.dcm", "SC_rgb_rle_16bit.dcm"]
)
def test_colours_stay_colours(name: str) -> None:
    assert np.ptp(read((PUBLIC_FILES / name).read_bytes()), axis=2).max() > 100


@pytest.mark.filterwarnings("ignore")
def test_no_tag_reaches_the_log_or_an_error(
    caplog: pytest.LogCaptureFixture, recwarn: pytest.WarningsRecorder
) -> None:
    content = change("CT_small.dcm", PatientID="MEIER")
    odd = content.replace(b"ISO_IR 100", b"ANNA MEIER")
    assert odd != content and pixels["read_patient"](io.BytesIO(odd)) == "MEIER"
    read(odd)
    assert "MEIER" not in caplog.text + "".join(str(warning.message) for warning in recwarn)


def test_a_patients_files_stay_on_one_side_and_need_no_suffix(tmp_path: Path) -> None:
    (tmp_path / "sick").mkdir()
    for number in range(24):
        (tmp_path / f"sick/IM{number}").write_bytes(
            change("MR_small.dcm", PatientID=f"p{number // 3}", InstanceNumber=number)
        )
    listing = folders["read"](
        tmp_path, 0.5, lambda path: pixels["read_patient"](io.BytesIO(path.read_bytes()))
    )
    training, validation = (
        {listing.persons[path] for path, _ in side} for side in (listing.training, listing.validation)
    )
    assert len(training) + len(validation) == len(training | validation) == 8 and validation


@pytest.mark.parametrize("bits", [8, 16])
def test_a_palette_of_8_bits_in_words_of_16_keeps_its_colours(bits: int) -> None:
    tags: dict[str, object] = {}
    palette = np.array([np.arange(256), 255 - np.arange(256), np.full(256, 90)])
    for colour, entries in zip(("Red", "Green", "Blue"), palette, strict=True):
        tags[f"{colour}PaletteColorLookupTableDescriptor"] = [256, 0, bits]
        tags[f"{colour}PaletteColorLookupTableData"] = entries.astype("<u2").tobytes()
    places = pydicom.dcmread(PUBLIC_FILES / "examples_palette.dcm").pixel_array
    assert (read(change("examples_palette.dcm", **tags)) == palette.T[places]).all()


@pytest.mark.parametrize(("slope", "width"), [("0.000001", 0.002), ("0.0005", 1)])
def test_a_narrow_window_is_exact(slope: str, width: float) -> None:
    """The expected values follow LINEAR_EXACT of DICOM PS3.3, C.11.2.1.3.2."""
    values = pydicom.dcmread(PUBLIC_FILES / "CT_small.dcm").pixel_array * float(slope)
    tags = {"RescaleSlope": slope, "RescaleIntercept": 0, "WindowCenter": width / 2, "WindowWidth": width}
    expected = 255 * (values / width).clip(0, 1)
    assert read(change("CT_small.dcm", **tags))[..., 0] == pytest.approx(expected, abs=0.6)


@pytest.mark.parametrize(
    ("odd", "plain"),
    [
        ({"RescaleSlope": None}, {}),
        ({"RescaleSlope": None, "RescaleIntercept": None}, {"RescaleIntercept": 0}),
        ({"VOILUTFunction": ""}, {}),
        ({"WindowCenter": None}, {"WindowCenter": None, "WindowWidth": None}),
        ({"WindowWidth": [0, 5]}, {"WindowCenter": None, "WindowWidth": None}),
    ],
)
def test_an_empty_tag_counts_as_absent(odd: dict[str, object], plain: dict[str, object]) -> None:
    window = {"WindowCenter": 40, "WindowWidth": 400}
    assert (
        read(change("CT_small.dcm", **window | odd)) == read(change("CT_small.dcm", **window | plain))
    ).all()
