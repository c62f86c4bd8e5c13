"""Prose is broken between words, and commands and paths are not."""

import random

from hanse.common.display import wrapping


def test_wrap_keeps_each_word_and_the_width(rng: random.Random) -> None:
    words = ["x" * rng.randint(1, 12) for _ in range(200)]
    first, *others = wrapping.wrap("note  " + " ".join(words), 30, 6).split("\n")

    assert max(map(len, (first, *others))) <= 30
    assert all(line.startswith("      x") for line in others)
    assert " ".join((first, *others)).split() == ["note", *words]


def test_wrap_keeps_commands_and_paths_whole() -> None:
    path = "/data" * 6

    assert wrapping.wrap(f"next  {path} or run `hanse new --time 'a b'`.", 24, 6).split("\n") == [
        f"next  {path}",
        "      or run",
        "      `hanse new --time 'a b'`.",
    ]


def test_wrap_counts_wide_characters_twice() -> None:
    assert wrapping.wrap("年齢 体重 身長", 10, 0) == "年齢 体重\n身長"
