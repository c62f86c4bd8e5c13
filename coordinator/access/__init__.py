"""Decides who may call which method of the hub's gRPC servers.

`authorisation` has the table, and `interceptors` checks each call against it.
"""
