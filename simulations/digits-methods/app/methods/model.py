"""The network, its training and its evaluation."""

from functools import cache

import torch
from torch import nn

CONTROL = "control."
"""Begins the names of SCAFFOLD's control variates, which travel beside the weights."""

# This network is too small to gain from threads.
torch.set_num_threads(1)


def build():
    """Return a network in float64, so that the order in which a server adds updates changes no accuracy."""
    return nn.Sequential(
        nn.Conv2d(1, 16, kernel_size=3, padding=1),
        nn.ReLU(),
        nn.MaxPool2d(2),
        nn.Flatten(),
        nn.Linear(16 * 4 * 4, 64),
        nn.ReLU(),
        nn.Linear(64, 10),
    ).double()


_build_once = cache(build)


def load(arrays):
    """Copy these weights into the edge's one network, and return it."""
    network = _build_once()
    network.load_state_dict({name: arrays[name] for name in network.state_dict()})
    return network


def train(network, images, labels, config, seed, correct):
    """Train in place with SGD, and return the number of steps.

    correct: None, or a function of a parameter's name and value. Its result is added to the gradient.
    """
    order = torch.Generator().manual_seed(seed)
    parameters = dict(network.named_parameters())
    steps = 0
    for _ in range(config["local-epochs"]):
        for batch in torch.randperm(len(labels), generator=order).split(config["batch-size"]):
            nn.functional.cross_entropy(network(images[batch]), labels[batch]).backward()
            with torch.no_grad():
                for name, parameter in parameters.items():
                    if correct is not None:
                        parameter.grad.add_(correct(name, parameter))
                    parameter.sub_(parameter.grad, alpha=config["learning-rate"])
                    parameter.grad = None
            steps += 1
    return steps


@torch.no_grad()
def evaluate(network, images, labels):
    """Return loss and accuracy."""
    scores = network(images)
    return {
        "loss": nn.functional.cross_entropy(scores, labels).item(),
        "accuracy": (scores.argmax(1) == labels).double().mean().item(),
    }
