"""Fits a Cox model to the edge's patients."""

from pathlib import Path

import lifelines
import pandas as pd
from flwr.app import ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from study import life_table

app = ClientApp()


@app.train()
def train(message: Message, context: Context) -> Message:
    patients = pd.read_csv(Path(str(context.node_config["data"]), "data.csv"))
    patients["expected"] = patients.pop("age").map(life_table.hazards())
    (start,) = message.content["arrays"].to_numpy_ndarrays()
    model = lifelines.CoxPHFitter(penalizer=0.1).fit(patients, "days", "died", initial_point=start)
    metrics = MetricRecord({"concordance": float(model.concordance_index_), "num-examples": len(patients)})
    arrays = ArrayRecord([model.params_.to_numpy()])
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)
