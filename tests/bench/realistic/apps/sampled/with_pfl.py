"""Trains the same network on the same data in pfl's own loop: `python with_pfl.py CONFIG_JSON`."""

import json
import random
import sys

import torch
from devices import task
from pfl.aggregate.simulate import SimulatedBackend
from pfl.algorithm import FederatedAveraging, NNAlgorithmParams
from pfl.callback.base import TrainingProcessCallback
from pfl.data.dataset import Dataset
from pfl.data.federated_dataset import FederatedDataset
from pfl.hyperparam import NNEvalHyperParams, NNTrainHyperParams
from pfl.metrics import Metrics
from pfl.model.pytorch import PyTorchModel

config = json.loads(sys.argv[1])
network = task.build_network(config["network"])
network.loss = lambda inputs, labels: torch.nn.functional.cross_entropy(network(inputs), labels.long())
network.metrics = lambda *_, **__: {}
loaded_sites = []


def load_site(site):
    loaded_sites.append(site)
    return Dataset(task.generate_data(config["network"], site))


class RoundRecorder(TrainingProcessCallback):
    def after_central_iteration(self, aggregate_metrics, model, *, central_iteration):
        task.record_round(config, len(loaded_sites))
        loaded_sites.clear()
        return False, Metrics()


sites = FederatedDataset(load_site, lambda: random.randrange(config["sites"]))
FederatedAveraging().run(
    NNAlgorithmParams(
        central_num_iterations=config["num-server-rounds"],
        evaluation_frequency=sys.maxsize,
        train_cohort_size=config["sampled"],
        val_cohort_size=0,
    ),
    SimulatedBackend(sites, sites),
    PyTorchModel(network, torch.optim.SGD, torch.optim.SGD(network.parameters(), 1.0)),
    NNTrainHyperParams(
        local_num_epochs=1, local_learning_rate=task.LEARNING_RATE, local_batch_size=task.BATCH
    ),
    NNEvalHyperParams(local_batch_size=None),
    callbacks=[RoundRecorder()],
)
