"""Prints a line for each public dataset: the federation, the pooled data, and each site alone.

It exits with 1 if the federation is further behind than the tolerance.

make real-models
make real-models ARGS="images"
make real-models ARGS="reviews --texts 2000"
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from pathlib import Path

from tools.real_models import images, texts


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("sets", nargs="*", help=f"of images, {', '.join(texts.SETS)} (default: all)")
    parser.add_argument("--texts", type=int, default=600, help="at the three sites together")
    parser.add_argument("--rounds", type=int, default=5, help="for texts; the judge makes as many passes")
    parser.add_argument("--base", default="", help="for texts, another base model than the template's")
    options, has_fault = parser.parse_args(), False
    for name in options.sets or ["images", *texts.SETS]:
        with tempfile.TemporaryDirectory(prefix="hanse-real-") as place:
            if name == "images":
                verdicts = images.judge(Path(place))
            else:
                verdicts = texts.judge(Path(place), name, options.texts, options.rounds, options.base)
            for line, agrees in verdicts:
                print(f"{'agrees ' if agrees else 'DIFFERS'} {line}", flush=True)
                has_fault |= not agrees
    return int(has_fault)


if __name__ == "__main__":
    sys.exit(main())
