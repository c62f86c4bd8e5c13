"""What Flower's examples are given. Their code and their dependencies stay as they are."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping

CIFAR, MNIST, FASHION = "uoft-cs/cifar10", "ylecun/mnist", "zalando-datasets/fashion_mnist"
ADULT, HIGGS = "scikit-learn/adult-census-income", "jxie/higgs"


@dataclasses.dataclass(frozen=True)
class Example:
    """run_config: replaces defaults, besides the number of rounds.

    own_data: a dataset of which each edge gets a part on its disk, in the form that the example reads.
    pictures: a directory that the example downloads unless it is there. Made-up ones are declared instead.
    spec: fields of the training that the example needs.
    bound: a dependency that the example's own code needs, and does not state.
    lacks: why no round is tried. is_locked: False if the lock would need a host that is no package index.
    """

    dataset: str = ""
    model: str = ""
    edges: int = 2
    run_config: Mapping[str, object] = dataclasses.field(default_factory=dict)
    spec: Mapping[str, object] = dataclasses.field(default_factory=dict)
    own_data: str = ""
    pictures: str = ""
    bound: str = ""
    lacks: str = ""
    is_locked: bool = True


_GPU = Example(lacks="a GPU for its quantised language model")
_SMALL_BERT = "sentence-transformers/all-MiniLM-L6-v2"
"""In place of the example's default, which fewer mirrors of Hugging Face have."""
DATABASE = "person_measurements"

EXAMPLES = {
    "advanced-pytorch": Example(FASHION),
    "custom-mods": Example(CIFAR),
    "embedded-devices": Example(own_data=FASHION),
    "federated-analytics": Example(own_data=DATABASE),
    "federated-kaplan-meier-fitter": Example(),
    "federated-vae": Example(CIFAR),
    "fedrag": Example(lacks="the corpora and indexes that its own script downloads and builds"),
    "fl-dp-sa": Example(MNIST, edges=7, run_config={"num-sampled-clients": 35}),
    "fl-tabular": Example(ADULT, bound="pandas<3"),
    "flower-secure-aggregation": Example(  # one client drops out on purpose
        CIFAR, edges=5, run_config={"timeout": 45.0}, spec={"round.minimumFraction": '"0.6"'}
    ),
    "flowertune-llm": _GPU,
    "flowertune-llm-code": _GPU,
    "flowertune-llm-finance": _GPU,
    "flowertune-llm-general-nlp": _GPU,
    "flowertune-llm-medical": _GPU,
    "flowertune-vit": Example(lacks="weights that torchvision downloads from its own server"),
    "my-awesome-app": Example(FASHION, spec={"clusters.minimum": 2}),
    "opacus": Example(CIFAR),
    "quickstart-catboost": Example(ADULT),
    "quickstart-fastai": Example(MNIST, bound="fastcore<1.13"),
    "quickstart-huggingface": Example(
        "stanfordnlp/imdb", _SMALL_BERT, run_config={"model-name": _SMALL_BERT}
    ),
    "quickstart-jax": Example(MNIST, run_config={"batch-size": 8}),
    "quickstart-lerobot": Example(lacks="a wheel of lerobot, which it takes from Git", is_locked=False),
    "quickstart-mlx": Example(MNIST, bound="mlx[cpu]"),
    "quickstart-monai": Example(pictures="MedNIST", run_config={"batch-size": 8}, bound="torch<2.11"),
    "quickstart-pandas": Example("scikit-learn/iris"),
    "quickstart-pennylane": Example(CIFAR),
    "quickstart-pytorch": Example(CIFAR),
    "quickstart-pytorch-lightning": Example(MNIST),
    "quickstart-sklearn": Example("hitorilabs/iris"),
    "quickstart-tensorflow": Example(CIFAR),
    "quickstart-xgboost": Example(HIGGS),
    "supernode-authentication": Example(own_data=CIFAR),
    "vertical-fl": Example("julien-c/titanic-survival", edges=3),
    "whisper-federated-finetuning": Example(lacks="a dataset that a script loads, and Hanse takes no script"),
    "xgboost-comprehensive": Example(HIGGS),
}
