"""FedAvg, FedProx and SCAFFOLD with a small convolutional network."""
