"""Trains the sampled sites one after the other, and averages in place: `python with_loop.py CONFIG_JSON`."""

import json
import random
import sys

import torch
from devices import task

config = json.loads(sys.argv[1])
weights = task.build_network(config["network"]).state_dict()
for _ in range(config["num-server-rounds"]):
    sites = random.sample(range(config["sites"]), config["sampled"])
    average = {name: torch.zeros_like(values) for name, values in weights.items()}
    for site in sites:
        for name, values in task.train(config["network"], weights, site).items():
            average[name].add_(values, alpha=1 / len(sites))
    weights = average
    task.record_round(config, len(sites))
