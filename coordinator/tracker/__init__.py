"""Logs a training in an experiment tracker. It reads files that the aggregator has written, and runs no app.

1. `run_files`: the files of a training, while it runs and after its end.
2. `mlflow_records`: what MLflow receives, pure.
   `model_loader` has the code with which MLflow loads a model.
3. `mlflow_client`: the calls to the server, with MLflow's own client.
   `mlflow_requests` is a plugin for that client, which sets the credentials and checks each response.
4. `export`: sends what the tracker does not have yet. It can be repeated at any time.
   `wandb_export` does the same for Weights & Biases, for simulations.

MLflow is imported only in the tracker's own process. On a cluster, the hub runs `__main__` as a Job from time
to time, so that a server that is down costs the training nothing. `hanse simulate --track` and `hanse track`
start `worker`.
"""
