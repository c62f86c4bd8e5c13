"""The rules for single fields of a spec, such as model URLs, GPUs, queues and the direction of a metric."""
