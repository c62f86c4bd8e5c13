"""Trains on made-up images."""

import torch
import torchvision
from flwr.app import ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from study import network

app = ClientApp()


@app.train()
def train(message: Message, context: Context) -> Message:
    model = network.new()
    model.load_state_dict(message.content["arrays"].to_torch_state_dict())
    images = torchvision.datasets.FakeData(32, (3, 8, 8), 2, torchvision.transforms.ToTensor())
    optimizer = torch.optim.SGD(model.parameters(), lr=0.05)
    for batch, labels in torch.utils.data.DataLoader(images, batch_size=8):
        # This operator is in torchvision's own library, which must fit torch's.
        pooled = torchvision.ops.roi_align(batch, [torch.tensor([[0.0, 0, 7, 7]])] * len(batch), 8)
        optimizer.zero_grad()
        loss = torch.nn.functional.cross_entropy(model(pooled), labels)
        loss.backward()
        optimizer.step()
    metrics = MetricRecord({"loss": loss.item(), "num-examples": len(images)})
    return Message(
        RecordDict({"arrays": ArrayRecord(model.state_dict()), "metrics": metrics}), reply_to=message
    )
