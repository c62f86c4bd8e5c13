"""CUDA's generator across restarts. The device is imitated, and torch's queue of lazy calls is real."""

import subprocess
import sys

import pytest

pytestmark = [pytest.mark.process, pytest.mark.torch]

DEVICE = """
import torch
from federation.flower import randomness, script_seeds

of_device = torch.Generator()
of_device.seed()
torch._C._cuda_init = lambda: None
torch.cuda._queued_calls.clear()
torch.cuda.default_generators = (of_device,)
torch.cuda.device_count = torch.cuda.random.device_count = lambda: 1
"""
RESTART = """
unbroken = torch.Generator().manual_seed(3)
torch.rand(5, generator=unbroken)
torch.manual_seed(3)
randomness.restore_generators(randomness.generators() | {"cuda": [unbroken.get_state().numpy()]})
torch.cuda.init()
print(of_device.get_state().equal(unbroken.get_state()))
"""
LOADS = """
for secret in (b"a", b"a", b"b"):
    with script_seeds.repeat_draws(secret * 64):
        torch.cuda.init()
        print(torch.randint(2**62, (), generator=of_device).item())
    print(torch.randint(2**62, (), generator=of_device).item())
"""
ONE_LOAD = """
with script_seeds.repeat_draws(b"a" * 64):
    {script}
torch.cuda.init()
print(of_device.initial_seed())
"""
AFTER_A_MESSAGE = """
from edge_agent.client.state import app_generators

torch.cuda.init()
before, states = of_device.get_state(), []
torch.cuda.random.set_rng_state = lambda state, device: states.append(state)
app_generators.AppGenerators(lambda name: False).read()
print([state.tolist() for state in states] == [before.tolist()])
"""


def run_with_device(code: str) -> list[str]:
    if not pytest.importorskip("torch").version.cuda:
        pytest.skip("this torch is not built for CUDA")
    return subprocess.check_output([sys.executable, "-c", DEVICE + code], text=True).split()


def test_the_numbers_continue_after_a_restart() -> None:
    assert run_with_device(RESTART) == ["True"]


def test_each_load_of_a_script_draws_the_same_numbers_and_leaves_fresh_entropy() -> None:
    draws = run_with_device(LOADS)
    first_load, second_load, other_client = draws[::2]
    assert first_load == second_load != other_client
    assert len(set(draws[1::2])) == 3


@pytest.mark.parametrize("start", ["pass", "torch.cuda.init()"])
def test_a_script_that_sets_only_the_state_of_the_cpu_leaves_fresh_entropy(start: str) -> None:
    code = ONE_LOAD.format(script=f"{start}; torch.set_rng_state(torch.Generator().get_state())")
    assert run_with_device(code) != run_with_device(code)


@pytest.mark.parametrize("start", ["pass", "torch.cuda.init()"])
def test_a_script_that_seeds_only_cuda_keeps_its_seed(start: str) -> None:
    assert run_with_device(ONE_LOAD.format(script=f"{start}; torch.cuda.manual_seed_all(7)")) == ["7"]


def test_each_message_ends_by_setting_the_state_that_a_restart_would_set() -> None:
    """Only then does cuDNN seed the hidden generator of its dropout again."""
    assert run_with_device(AFTER_A_MESSAGE) == ["True"]
