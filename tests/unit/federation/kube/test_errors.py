"""Which refusals of an API server pass, and which stay."""

from __future__ import annotations

import json

import pytest

from federation.kube import errors

RACE = {
    "code": 409,
    "reason": "Conflict",
    "message": 'Operation cannot be fulfilled on resourcequotas "compute": the object has been modified',
    "details": {"name": "compute", "kind": "resourcequotas"},
}
WEBHOOK = {"code": 400, "message": 'admission webhook "images.example.org" denied the request: not signed'}
POLICY = {
    "code": 422,
    "reason": "Invalid",
    "message": "ValidatingAdmissionPolicy 'images' with binding 'all' denied request: not signed",
}
MALFORMED = {"code": 422, "reason": "Invalid", "message": "spec.rounds: must be at least 1"}


@pytest.mark.parametrize(
    ("answer", "kind", "lasting"),
    [
        (RACE, errors.Unreachable, False),
        (WEBHOOK, errors.Forbidden, False),
        (POLICY, errors.Forbidden, False),
        ({"code": 401}, errors.Forbidden, False),
        ({"code": 403, "reason": "Forbidden"}, errors.Forbidden, False),
        ({"code": 429, "reason": "TooManyRequests"}, errors.Unreachable, False),
        ({"code": 500, "reason": "InternalError"}, errors.Unreachable, False),
        (MALFORMED, errors.Invalid, True),
    ],
)
def test_only_a_malformed_object_is_refused_for_good(
    answer: dict[str, object], kind: type[errors.KubernetesError], lasting: bool
) -> None:
    error = errors.from_answer(int(str(answer["code"])), json.dumps(answer).encode(), "create Pod a/b")
    assert (type(error), error.lasting) == (kind, lasting)


@pytest.mark.parametrize(
    ("faults", "fields"),
    [
        (".spec.purpose: field not declared in schema", {"spec.purpose"}),
        (
            "errors:\n  .spec.app.packages: field not declared in schema\n"
            "  .spec.purpose: field not declared in schema",
            {"spec.app.packages", "spec.purpose"},
        ),
    ],
)
def test_fields_that_an_older_definition_lacks_are_named(faults: str, fields: set[str]) -> None:
    message = (
        f"failed to create typed patch object (a/b; hanse.dev/v1alpha1, Kind=FederatedTraining): {faults}"
    )
    error = errors.from_status({"code": 500, "message": message}, "apply FederatedTraining a/b")
    assert isinstance(error, errors.UndeclaredFields)
    assert (error.fields, error.lasting) == (fields, True)


@pytest.mark.parametrize(
    ("body", "kind"),
    [
        (b"404 page not found", errors.UnknownKind),
        (b'{"message": "the server could not find the requested resource"}', errors.UnknownKind),
        (b'{"message": "pods \\"b\\" not found"}', errors.NotFound),
    ],
)
def test_a_missing_kind_is_told_from_a_missing_object(body: bytes, kind: type[errors.NotFound]) -> None:
    assert type(errors.from_answer(404, body, "get Pod a/b")) is kind
