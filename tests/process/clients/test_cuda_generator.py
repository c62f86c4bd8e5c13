"""A restored CUDA generator wins over a seed at the app's import. torch's queue of lazy calls is real."""

import subprocess
import sys

import pytest

pytestmark = [pytest.mark.process, pytest.mark.torch]

PROGRAM = """
import torch
from federation.flower import randomness

of_device, unbroken = torch.Generator(), torch.Generator().manual_seed(3)
torch._C._cuda_init = lambda: None
torch.cuda._queued_calls.clear()
torch.cuda.default_generators = (of_device,)
torch.cuda.device_count = torch.cuda.random.device_count = lambda: 1

torch.rand(5, generator=unbroken)
torch.manual_seed(3)
randomness.restore_generators(randomness.generators() | {"cuda": [unbroken.get_state().numpy()]})
torch.cuda.init()
print(of_device.get_state().equal(unbroken.get_state()))
"""


def test_the_numbers_continue_after_a_restart() -> None:
    if not pytest.importorskip("torch").version.cuda:
        pytest.skip("this torch is not built for CUDA")
    assert subprocess.check_output([sys.executable, "-c", PROGRAM], text=True).strip() == "True"
