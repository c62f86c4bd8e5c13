"""A program that asks a template's predictor."""

from __future__ import annotations

ASK = """
import pathlib, sys
from federation.models import stored_models
from federation.serving import protocol, server
model = server.load(stored_models.open_model(pathlib.Path(sys.argv[1])), pathlib.Path("study/app"))
request = model.predictor.read(protocol.Body(sys.argv[2].encode()))
print(protocol.write("m", "1", request, model.predictor(request.inputs)).data.decode())
"""
