"""The sizes of the images."""

from __future__ import annotations

from hanse.installation.distribution import images
from tests.bench import parts
from tests.bench.figures import MB


def _measure(run: parts.Run) -> None:
    sizes: dict[str, int] = {}
    with run.step("images"):
        targets = [*images.DEFAULT, *images.WITH_SKLEARN]
        built = {image.target: image for image in images.build(targets, print)}
        sizes = {f"the image `{target}`": image.size_bytes for target, image in built.items()}
    run.table(("", "size"), ((title, f"{size / MB:.0f} MB") for title, size in sizes.items()))


PART = parts.Part("images", "The sizes of the images", 120, _measure)
