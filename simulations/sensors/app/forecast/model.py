"""The model, its training, and the two naive forecasts that it has to beat."""

import torch
from torch import nn

# All sites share one machine in a simulation, and this model is too small to gain from threads.
torch.set_num_threads(1)


class Forecaster(nn.Module):
    """One linear layer that predicts the change from the last reading.

    It sees only the distances from the window's mean, and has no bias. It therefore works in any unit and at
    any level, and needs no scaler when it is served. Before any training, it repeats the last reading.
    """

    def __init__(self, window, horizon):
        super().__init__()
        self.change = nn.Linear(window, horizon, bias=False)
        nn.init.zeros_(self.change.weight)

    def forward(self, past):
        return past[:, -1:] + self.change(past - past.mean(dim=1, keepdim=True))


def train(model, past, future, steps, batch_size, learning_rate, seed):
    """Train in place, and return the mean loss. Absolute errors keep a breakdown from dominating the fit."""
    generator = torch.Generator().manual_seed(seed)
    optimizer = torch.optim.Adam(model.parameters(), lr=learning_rate)
    total = 0.0
    for batch in torch.randint(len(past), (steps, batch_size), generator=generator):
        loss = nn.functional.l1_loss(model(past[batch]), future[batch])
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        total += loss.item()
    return total / steps


@torch.no_grad()
def evaluate(model, past, future, readings_per_day):
    """Return the mean absolute errors of the model, and of repeating the last value or the last day."""
    if past.shape[1] < readings_per_day:
        raise ValueError("the window is shorter than a day; set window to readings-per-day or more")
    same_time_of_day = torch.arange(future.shape[1]) % readings_per_day - readings_per_day
    forecasts = {
        "mae": model(past),
        "mae-last-value": past[:, -1:],
        "mae-last-day": past[:, same_time_of_day],
    }
    return {name: (forecast - future).abs().mean().item() for name, forecast in forecasts.items()}
