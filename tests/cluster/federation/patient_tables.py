"""The patients on which real apps train."""

from __future__ import annotations

import random


def patients(seed: int) -> str:
    numbers = random.Random(seed)
    rows = []
    for _ in range(200):
        age, treated = numbers.randrange(40, 90), numbers.randrange(2)
        days = 1 + int(numbers.expovariate(age / 40_000 / (1 + treated)))
        rows.append(f"{age},{treated},{min(days, 900)},{int(days < 900)}\n")
    return "age,treated,days,died\n" + "".join(rows)
