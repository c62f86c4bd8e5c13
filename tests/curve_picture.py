"""Takes the learning curve in the tutorial "Your own PyTorch app". `make pictures` runs this."""

import shutil
import tempfile
from pathlib import Path

from tests.fakes import tutorials

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as place:
        tutorials.follow("guide/pytorch-app.md", Path(place))
        (curve,) = Path(place).glob("hanse-runs/*/curve.png")
        shutil.copyfile(curve, tutorials.ROOT / "docs/images/digits.png")
