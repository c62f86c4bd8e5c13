"""Declares how the templates behave behind a gate, where that differs from their simulation.

This is here and not in the templates' files, so that it also holds for the projects that users already have.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np

from edge_agent.client.replies import forms
from federation.analytics.studies import exact_sums
from federation.analytics.training import model_metrics, profiling
from federation.apps import declared_records

FURTHER_REPLIES = 2
"""A table template repeats its first round if the sums did not arrive, and asks for scores after its last."""

_SCORES = {"scores": forms.ArrayForm("<i8", (2, model_metrics.BINS))}


def adapt(observed: Sequence[forms.Form], *, sends_sums: bool) -> list[forms.Form]:
    """Return the forms of a template's replies under an egress policy.

    A template does without the records that it declares, unless the hub has sent their shapes.

    sends_sums: it is the linear template, which then asks for its sums and its scores by their shapes.
    """
    adapted = [_omit_declared_records(form) for form in observed]
    if sends_sums:
        trained = [form for form in observed if form.category == "train" and profiling.SUMS not in form.sent]
        sums = [form.arrays[profiling.SUMS] for form in trained if profiling.SUMS in form.arrays]
        adapted += [_request_by_shape(arrays) for arrays in (*sums, _SCORES)]
    return adapted


def _omit_declared_records(form: forms.Form) -> forms.Form:
    omitted = {*declared_records.OF_TEMPLATES} - form.sent.keys()
    return form.model_copy(
        update={
            field: {name: record for name, record in getattr(form, field).items() if name not in omitted}
            for field in ("arrays", "metrics", "configs")
        }
    )


def _request_by_shape(sums: Mapping[str, forms.ArrayForm]) -> forms.Form:
    reals = {name: array.shape for name, array in sums.items() if np.dtype(array.dtype).kind == "f"}
    counts = {name: array.shape for name, array in sums.items() if name not in reals}
    request = exact_sums.request(counts, reals)
    arrays = {
        name: forms.ArrayForm(np.dtype(zeros.dtype).str, zeros.shape) for name, zeros in request.items()
    }
    return forms.Form(message_type="train", sent={profiling.SUMS: arrays}, arrays={profiling.SUMS: arrays})
