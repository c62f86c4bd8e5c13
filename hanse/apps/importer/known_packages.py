"""Lists the packages that Hanse recognises by the name of a module.

Anybody can publish a package under a free name, and Hanse builds a package that has no wheel. So a name that
is only a guess from an import must be in this list, or the user has to write it into `dependencies`.
"""

from __future__ import annotations

from packaging.utils import canonicalize_name

from hanse.apps.packages import stock_images

_NAMED_LIKE_THEIR_MODULE = frozenset({
    "accelerate", "albumentations", "boto3", "catboost", "datasets", "einops", "evaluate", "flask", "flax",
    "flwr", "flwr_datasets", "gymnasium", "h5py", "huggingface_hub", "imageio", "jax", "joblib", "keras",
    "librosa", "lifelines", "lightgbm", "lightning", "loguru", "matplotlib", "medmnist", "mlflow", "monai",
    "networkx", "nibabel", "nltk", "numpy", "omegaconf", "opacus", "openml", "openpyxl", "optax", "optuna",
    "pandas", "peft", "plotly", "polars", "psutil", "pyarrow", "pydicom", "pytorch_lightning", "requests",
    "safetensors", "scipy", "seaborn", "sentence_transformers", "shap", "spacy", "statsmodels", "sympy",
    "tabulate", "tensorboard", "tensorflow", "tensorflow_datasets", "timm", "tokenizers", "torch",
    "torch_geometric", "torchaudio", "torchmetrics", "torchvision", "tqdm", "transformers", "ultralytics",
    "wandb", "xgboost",
})  # fmt: skip
_NAMED_OTHERWISE = {
    "cv2": "opencv-python-headless",
    "dotenv": "python-dotenv",
    "github": "pygithub",
    "grpc": "grpcio",
    "hydra": "hydra-core",
    "imblearn": "imbalanced-learn",
    "PIL": "pillow",
    "skimage": "scikit-image",
    "sklearn": "scikit-learn",
    "yaml": "pyyaml",
}
_BROUGHT_BY = {
    "datasets": ("huggingface-hub", "pandas", "pyarrow", "tqdm"),
    "flwr-datasets": ("datasets", "matplotlib", "seaborn"),
    "lightning": ("pytorch-lightning", "torch", "torchmetrics", "tqdm"),
    "matplotlib": ("pillow",),
    "opencv-python": ("opencv-python-headless",),
    "peft": ("accelerate", "torch", "transformers"),
    "scikit-learn": ("joblib", "scipy"),
    "tensorflow": ("keras",),
    "tensorflow-cpu": ("tensorflow",),
    "timm": ("huggingface-hub", "torchvision"),
    "torchvision": ("pillow", "torch"),
    "transformers": ("huggingface-hub", "tokenizers", "tqdm"),
    "xgboost": ("scipy",),
    "xgboost-cpu": ("xgboost",),
}
"""What a package depends on, or is another build of. Apps often import these without listing them."""


def list_brought(package: str) -> set[str]:
    """Return the known packages whose modules come with this one."""
    direct = _BROUGHT_BY.get(package, ())
    return set(direct).union(*map(list_brought, direct))


def find(module: str) -> str | None:
    """Return the name of the package that has this top-level module; None if Hanse does not know it."""
    if module in _NAMED_OTHERWISE:
        return _NAMED_OTHERWISE[module]
    name = str(canonicalize_name(module))
    return name if module in _NAMED_LIKE_THEIR_MODULE or name in stock_images.packages() else None


def is_known(package: str) -> bool:
    return package in _NAMED_OTHERWISE.values() or find(package.replace("-", "_")) is not None
