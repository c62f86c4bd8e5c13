"""The messages between hub and edge agents as Python values: assignments, served models and datasets."""
