"""The network and its loss. Each function gets the rows of one person, and must not keep anything of them."""

from torch import Tensor, nn


def network(feature_count: int, output_count: int) -> nn.Module:
    """Return any module without BatchNorm in training mode. It runs in evaluation mode, so Dropout is off.

    Only parameters with `requires_grad` are trained and sent. This is a head on a frozen network:

        nn.Sequential(pretrained.requires_grad_(False).eval(), nn.Linear(512, output_count))
    """
    layer = nn.Linear(feature_count, output_count)
    nn.init.zeros_(layer.weight)
    nn.init.zeros_(layer.bias)
    return layer


def loss(outputs: Tensor, targets: Tensor) -> Tensor:
    """Return the sum over the rows. Targets are numbers of classes (integers), or the scaled label."""
    if targets.is_floating_point():
        return nn.functional.mse_loss(outputs[:, 0], targets, reduction="sum") / 2
    return nn.functional.cross_entropy(outputs, targets, reduction="sum")


def metrics(outputs: Tensor, targets: Tensor) -> dict[str, float]:
    """Return the means over the rows. Always predicting the mean of a scaled label gives a loss of 1."""
    if targets.is_floating_point():
        return {"loss": nn.functional.mse_loss(outputs[:, 0], targets).item()}
    return {
        "accuracy": (outputs.argmax(dim=1) == targets).double().mean().item(),
        "loss": nn.functional.cross_entropy(outputs, targets).item(),
    }
