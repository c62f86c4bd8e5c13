"""A 3D U-Net that is small enough for a CPU."""

import torch
from torch import nn
from torch.nn import functional

CLASSES = ("background", "organ", "lesion")


def _block(inputs: int, outputs: int) -> nn.Sequential:
    # GroupNorm has no running statistics, which would differ between the hospitals.
    return nn.Sequential(nn.Conv3d(inputs, outputs, 3, padding=1), nn.GroupNorm(2, outputs), nn.ReLU())


class UNet(nn.Module):
    def __init__(self):
        super().__init__()
        self.down = nn.ModuleList([_block(1, 8), _block(8, 16), _block(16, 16)])
        self.up = nn.ModuleList([_block(32, 8), _block(16, 8)])
        self.head = nn.Conv3d(8, len(CLASSES), 1)

    def forward(self, volume: torch.Tensor) -> torch.Tensor:
        levels = [self.down[0](volume)]
        for block in self.down[1:]:
            levels.append(block(functional.max_pool3d(levels[-1], 2)))
        features = levels.pop()
        for block in self.up:
            features = block(torch.cat([functional.interpolate(features, scale_factor=2), levels.pop()], 1))
        return self.head(features)


def compute_loss(scores: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
    """Add a soft Dice loss to the cross entropy, which alone would neglect the small lesion."""
    predicted, truth = scores.softmax(1), functional.one_hot(target, len(CLASSES)).movedim(-1, 1)
    voxels = (0, 2, 3, 4)
    dice = 2 * (predicted * truth).sum(voxels) / (predicted + truth).sum(voxels).clamp(min=1)
    return functional.cross_entropy(scores, target) + 1 - dice[1:].mean()
