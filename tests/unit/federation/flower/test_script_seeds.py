"""The copies of a simulation's script draw alike, and the clients then draw independently."""

import random

import numpy as np

from federation.flower import host, script_seeds


def draw():
    return random.random(), np.random.random()


def test_an_edge_draws_as_the_hub_does_and_then_draws_its_own_numbers():
    host.seed(5)
    first, second = draw(), draw()
    with script_seeds.share_seed(5):
        assert draw() == first
    assert not set(draw()) & set(second)


def test_the_seeds_of_the_script_stay_in_force():
    with script_seeds.share_seed(5):
        random.seed(1)
        np.random.seed(1)
    assert draw() == (random.Random(1).random(), np.random.RandomState(1).random())
