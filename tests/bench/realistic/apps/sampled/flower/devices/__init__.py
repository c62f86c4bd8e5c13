"""A Flower app for many small sites."""
