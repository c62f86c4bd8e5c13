"""Draws the made-up images of `hanse new --template images`: shapes in colours that differ between edges."""

from __future__ import annotations

import struct
import zlib
from pathlib import Path

import numpy as np
import numpy.typing as npt

SHAPES = ("cross", "disc", "ring")
_EACH = 15
_SIDE = 48


def write(directory: Path, edge_number: int) -> None:
    """Write one folder of PNG files for each shape."""
    generator = np.random.RandomState(edge_number)
    for shape in SHAPES:
        (directory / shape).mkdir()
        for number in range(_EACH):
            pixels = generator.normal(70, 20, (_SIDE, _SIDE, 3))
            pixels[_covered(shape, generator)] += np.roll([150, 90, 40], edge_number)
            (directory / shape / f"{number:02}.png").write_bytes(_png(pixels.clip(0, 255).astype(np.uint8)))


def _covered(shape: str, generator: np.random.RandomState) -> npt.NDArray[np.bool_]:
    radius = generator.uniform(8, 14)
    down, across = np.abs(np.indices((_SIDE, _SIDE)) - generator.uniform(16, 32, (2, 1, 1))) / radius
    distance = np.hypot(down, across)
    limits = {"cross": np.minimum(down, across) < 0.25, "disc": True, "ring": distance > 0.6}
    return np.asarray((distance < 1) & limits[shape])


def _png(pixels: npt.NDArray[np.uint8]) -> bytes:
    """Hanse itself needs no library for images."""
    chunks = {
        b"IHDR": struct.pack(">IIBBBBB", _SIDE, _SIDE, 8, 2, 0, 0, 0),
        b"IDAT": zlib.compress(b"".join(b"\0" + row.tobytes() for row in pixels)),
        b"IEND": b"",
    }
    return b"\x89PNG\r\n\x1a\n" + b"".join(
        struct.pack(">I", len(content)) + kind + content + struct.pack(">I", zlib.crc32(kind + content))
        for kind, content in chunks.items()
    )
