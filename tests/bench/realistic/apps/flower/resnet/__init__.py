"""A Flower app that trains a ResNet-18. NVFLARE runs the same `task`."""
