"""Forecasts sensor readings with one linear layer, and compares it with two naive forecasts."""
