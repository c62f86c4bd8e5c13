"""What all forms of the app compute."""

import numpy as np
from flwr.app import ConfigRecord

from drawn import faults

ROUNDS = faults.PLAN["rounds"]
FIRST_MODEL = np.random.random(3) if faults.PLAN["draws_first_model"] else np.zeros(3)


def train(model, config, site, state):
    steps = 1
    if faults.PLAN["has_client_state"]:
        steps = state.setdefault("count", ConfigRecord({"steps": 0}))["steps"] + 1
        state["count"]["steps"] = steps
    faults.client_trains(site, config["round"])
    return 0.9 * model + config["factor"] * site * steps
