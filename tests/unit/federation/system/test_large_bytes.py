"""Building the bytes of a large array in place."""

import io
import itertools
import mmap
from pathlib import Path

import numpy as np
import pytest

from federation.flower import serialising
from federation.system import allocator, large_bytes, operating_system

LARGE = allocator.MAPPED_BLOCK_BYTES


def build(length, parts):
    builder = large_bytes.Builder(length)
    for part in parts:
        builder.append(part)
    return builder.finish()


@pytest.mark.parametrize("length", [0, 1, LARGE - 1, LARGE, LARGE + 4097])
def test_any_split_gives_the_original_bytes(length, rng):
    content = rng.randbytes(length)
    cuts = sorted([0, length, *(rng.randint(0, length) for _ in range(5))])

    built = build(length, (memoryview(content)[start:end] for start, end in itertools.pairwise(cuts)))

    assert type(built) is bytes and built == content


def test_missing_parts_do_not_become_zeros():
    assert build(LARGE, [b"begin"]) == b"begin"


def test_a_part_of_a_large_object_is_copied_when_it_arrives():
    builder, frame = large_bytes.Builder(LARGE), bytearray(b"first")
    builder.append(memoryview(frame))
    frame.clear()  # raises BufferError while a view exists
    assert builder.finish() == b"first"


@pytest.mark.parametrize("order", ["C", "F"])
def test_a_large_array_is_serialised_as_numpy_saves_it(order):
    values = np.arange(LARGE // 4, dtype=np.float32).reshape((1024, -1), order=order)
    np.save(saved := io.BytesIO(), values)
    assert serialising.serialised(values) == saved.getvalue()


def read_mapping_flags(address):
    for line in Path("/proc/self/smaps").read_text().splitlines():
        first_word, *words = line.split()
        if not first_word.endswith(":"):
            start, end = (int(bound, 16) for bound in first_word.split("-"))
        elif first_word == "VmFlags:" and start <= address < end:
            return words
    raise LookupError(address)


@pytest.mark.linux
@pytest.mark.parametrize("switch", ["0", "1"])
def test_the_kernel_gets_the_advice_unless_numpys_switch_is_off(switch, monkeypatch):
    monkeypatch.setenv("NUMPY_MADVISE_HUGEPAGE", switch)
    has_huge_pages = Path("/sys/kernel/mm/transparent_hugepage").exists()
    with mmap.mmap(-1, LARGE, flags=mmap.MAP_PRIVATE) as block:
        with memoryview(block)[48:] as unaligned:
            operating_system.advise_huge_pages(unaligned)
        flags = read_mapping_flags(np.frombuffer(block, np.uint8).ctypes.data + LARGE - 1)
    assert ("hg" in flags) == (has_huge_pages and switch == "1")
