"""The model server: answers requests with a trained model over the Open Inference Protocol V2.

`hanse serve` runs it on the user's machine, and a ModelService runs it in pods of the hub and of edges.
Start reading in `server.py`. `protocol.py` is pure, `predictors.py` loads the app's part.
`file_cases.py` asks a predictor with files, and `file_requests.py` reads its requests.
`server_objects.py` and `model_sources.py` describe the pods, and `reconciler.py` keeps them running.

It is our own server. mlserver needs an older FastAPI than flwr. kserve takes five times the CPU for a small
model, listens on all addresses, and has neither client certificates nor versions.
"""
