"""The networks, the synthetic data and the training of all systems. It imports neither Flower nor Hanse."""

import json
import time
from pathlib import Path

import torch
from torch import nn

EXAMPLES, BATCH, CLASSES, LEARNING_RATE = 50, 10, 10, 0.01
WORDS, WORDS_PER_TEXT = 32_000, 40


class TextClassifier(nn.Module):
    """An embedding and an LSTM, with 17.5 MB."""

    def __init__(self):
        super().__init__()
        self.embedding = nn.Embedding(WORDS, 128)
        self.lstm = nn.LSTM(128, 208, batch_first=True)
        self.head = nn.Linear(208, CLASSES)

    def forward(self, texts):
        states, _ = self.lstm(self.embedding(texts.long()))
        return self.head(states[:, -1])


def build_network(name):
    if name == "texts":
        return TextClassifier()
    return nn.Sequential(  # 6.5 MB
        nn.Conv2d(3, 32, 3),
        nn.ReLU(),
        nn.Conv2d(32, 64, 3),
        nn.ReLU(),
        nn.MaxPool2d(2),
        nn.Flatten(),
        nn.Linear(64 * 14 * 14, 128),
        nn.ReLU(),
        nn.Linear(128, CLASSES),
    )


def generate_data(name, site):
    generator = torch.Generator().manual_seed(site)
    labels = torch.randint(CLASSES, (EXAMPLES,), generator=generator)
    if name == "texts":
        return torch.randint(WORDS, (EXAMPLES, WORDS_PER_TEXT), generator=generator), labels
    return torch.randn((EXAMPLES, 3, 32, 32), generator=generator), labels


def train(name, weights, site):
    """Return the weights after one epoch on a site's data."""
    network = build_network(name)
    network.load_state_dict(weights)
    optimizer = torch.optim.SGD(network.parameters(), LEARNING_RATE)
    inputs, labels = generate_data(name, site)
    for batch, targets in zip(inputs.split(BATCH), labels.split(BATCH), strict=True):
        optimizer.zero_grad()
        nn.functional.cross_entropy(network(batch), targets).backward()
        optimizer.step()
    return network.state_dict()


def record_round(config, updates):
    """Note that a round has ended, in which this many updates were averaged."""
    with Path(config["timings-file"]).open("a", encoding="utf-8") as file:
        file.write(json.dumps({"ended_unix": time.time(), "updates": updates}) + "\n")
