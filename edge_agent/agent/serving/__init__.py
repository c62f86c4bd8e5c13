"""Runs the models of the hub's ModelServices beside the data, and answers requests of this edge only.

A client evaluates each model on the edge's own data and stores it on a claim, see
`edge_agent/client/local_results/kept_models`. `choice` decides which stored model answers, `server_pods`
describes its pods, and `model_servers` passes them to federation/serving/reconciler.py. `bookkeeping` notes
what is stored.
`claim_layout` decides what an evaluating app may write, and `server_watch` and `schedule` when pods are read.
"""
