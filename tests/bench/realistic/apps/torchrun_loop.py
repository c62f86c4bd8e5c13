"""One site's rounds without a federation. Its argument is the Flower app's run config, as JSON."""

import json
import sys

import torch
from resnet import task

torch.distributed.init_process_group("gloo")
config = json.loads(sys.argv[1])
weights = task.NETWORKS[config["network"]](config["width"]).state_dict()
for number in range(1, config["num-server-rounds"] + 1):
    weights = task.train(
        weights,
        site="alone",
        round_number=number,
        network=config["network"],
        width=config["width"],
        steps=config["steps"],
        timings=config["timings-file"],
    )
torch.distributed.destroy_process_group()
