"""Manifests without Kubernetes: defaults, exact sentences, and CEL rules."""

# ruff: noqa: E501 - each wanted sentence stands in one piece

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from federation.api import cluster, dataset, errors, meta, policy, training
from federation.api.schemas import checking, rules, schema, validation
from federation.api.statuses import conditions
from tests.unit.federation.api.bad_trainings import BAD_TRAININGS, a_training, with_field, without


def a_dataset(**changes: Any) -> dict[str, Any]:
    document: dict[str, Any] = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgeDataset",
        "metadata": {"name": "heart"},
        "spec": {"name": "heart-disease", "volume": {"hostPath": {"path": "/srv/heart"}}},
    }
    for path, value in changes.items():
        document = with_field(document, "spec." + path.replace("__", "."), value)
    return document


def a_policy(*policy_rules: dict[str, Any]) -> dict[str, Any]:
    return {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgePolicy",
        "metadata": {"name": "ours"},
        "spec": {"rules": list(policy_rules)},
    }


def parsed(document: dict[str, Any]) -> Any:
    return validation.parse(document, "training.yaml")


# ---- defaults --------------------------------------------------------------------------------------------


def test_defaults_of_a_training() -> None:
    """The smallest training comes out with every default in place."""
    spec = parsed(a_training()).spec
    assert spec.clusters == training.Clusters(minimum=None, maximum=1000)
    assert spec.round == training.Round(
        deadline_seconds=600, minimum_fraction=None, late_replies=training.LateReplies.DISCARD
    )
    assert spec.client.maximum_restarts == 3
    assert spec.client.image is None
    assert spec.server.image is None
    assert spec.model.keep_rounds is None
    assert spec.update_checks.maximum_update_bytes == 2 * 2**30
    assert spec.update_checks.maximum_examples == 2**40
    assert spec.update_checks.structure is training.Structure.AS_SENT
    assert spec.update_checks.on_violation is training.OnViolation.REFUSE_UPDATE
    assert spec.communication.maximum_message_bytes == 4 * 2**30
    assert spec.suspend is False
    assert spec.ttl_seconds_after_finished is None


def test_schema_and_model_agree_on_defaults() -> None:
    """Filling in defaults by the schema gives what the model would have filled in."""
    document = a_training()
    filled = checking.with_defaults(schema.generate(training.FederatedTraining), document)
    direct = training.FederatedTraining.model_validate(document)
    assert training.FederatedTraining.model_validate(filled) == direct


def test_defaults_of_the_others() -> None:
    """The other kinds fill in their defaults too, and a namespace where one is due."""
    data = parsed(a_dataset())
    assert isinstance(data, dataset.EdgeDataset)
    assert (data.spec.mount_path, data.namespace) == ("/data", "default")
    rule = parsed(a_policy({"name": "all"})).spec.rules[0]
    assert (rule.effect, rule.approval, rule.images) == (policy.Effect.ALLOW, policy.Approval.MANUAL, None)
    member = parsed({"apiVersion": meta.API_VERSION, "kind": "EdgeCluster", "metadata": {"name": "zurich"}})
    assert isinstance(member, cluster.EdgeCluster)
    assert (member.spec.acceptance, member.namespace) == (cluster.Acceptance.PENDING, None)


def test_types_of_run_config_are_kept() -> None:
    """Text, whole numbers, fractions and booleans stay what they are."""
    given_values = {"a": 1, "b": 1.5, "c": True, "d": "1", "e": 1.0, "with.dots-and/more": 0}
    run_config = parsed(a_training(app__runConfig=given_values)).spec.app.run_config
    assert run_config == given_values
    assert {key: type(value) for key, value in run_config.items()} == {
        k: type(v) for k, v in given_values.items()
    }


def test_manifest_comes_back_the_same() -> None:
    """What a resource writes is read again as an equal resource."""
    for document in (
        a_training(clusters__minimum=3, client__resources={"limits": {"cpu": 2, "memory": "4Gi"}}),
        a_dataset(nodeConfig={"path": "$(MOUNT_PATH)/heart.csv", "n": 3}),
        a_policy({"name": "x", "images": [], "limits": {"cpu": 4}}),
    ):
        resource = parsed(document)
        assert validation.parse(resource.manifest(), "again") == resource


def test_empty_list_is_not_an_absent_one() -> None:
    """An absent list of a rule matches all, an empty one is kept as given."""
    rule = parsed(a_policy({"name": "x", "images": []})).spec.rules[0]
    assert (rule.images, rule.strategies) == ((), None)


@pytest.mark.parametrize(("document", "want"), BAD_TRAININGS.values(), ids=BAD_TRAININGS.keys())
def test_bad_training(document: dict[str, Any], want: str) -> None:
    """Each mistake is one sentence that names source, kind, name, field and what is wrong."""
    with pytest.raises(errors.InvalidManifest) as caught:
        parsed(document)
    name = validation.name_of(document)
    assert (
        str(caught.value)
        == f"training.yaml: {'FederatedTraining ' + name if name else 'FederatedTraining'}: {want}"
    )


BAD_OTHERS = {
    "dataset without a volume": (
        a_dataset(volume={}),
        "spec.volume: give exactly one of persistentVolumeClaim, persistentVolumeClaimFolder, hostPath, "
        "configMap, csi and s3"),
    "relative path": (
        a_dataset(volume={"hostPath": {"path": "srv"}}),
        'spec.volume.hostPath.path: must be an absolute path such as /data, not "srv"'),
    "bad bucket": (
        a_dataset(volume={"s3": {"url": "http://x/y"}}),
        'spec.volume.s3.url: must be a bucket and a prefix such as s3://cardiology/heart-disease, '
        'not "http://x/y"'),
    "two rules of one name": (
        a_policy({"name": "a"}, {"name": "a"}), 'spec.rules[1]: name "a" is already in spec.rules[0]'),
    "bad effect": (
        a_policy({"name": "a", "effect": "allow"}),
        'spec.rules[0].effect: must be Allow or Deny, not "allow"; did you mean "Allow"?'),
    "bad window": (
        a_policy({"name": "a", "schedule": {"windows": ["weekdays"]}}),
        "spec.rules[0].schedule.windows[0]: must be days, times and a zone, for example "
        'Mon-Fri 20:00-06:00 Europe/Zurich, not "weekdays"; "weekdays" is not a day'),
    "no window": (
        a_policy({"name": "a", "schedule": {"windows": []}}),
        "spec.rules[0].schedule.windows: must not be empty"),
    "cluster with a namespace": (
        {"apiVersion": meta.API_VERSION, "kind": "EdgeCluster", "metadata": {"name": "a", "namespace": "b"}},
        "metadata.namespace: must be left out; every EdgeCluster is cluster-wide"),
}  # fmt: skip


@pytest.mark.parametrize(("document", "want"), BAD_OTHERS.values(), ids=BAD_OTHERS.keys())
def test_bad_others(document: dict[str, Any], want: str) -> None:
    """The other kinds explain themselves the same way."""
    with pytest.raises(errors.InvalidManifest) as caught:
        validation.parse(document, "edge.yaml")
    assert str(caught.value) == f"edge.yaml: {document['kind']} {document['metadata']['name']}: {want}"


BAD_KINDS = {
    "misspelt kind": (
        {**a_training(), "kind": "FederatedTrainig"},
        'x.yaml: FederatedTrainig hospitals: is of a kind that Hanse does not read; did you mean "FederatedTraining"?'),
    "another kind": (
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}},
        "x.yaml: Pod p: is of a kind that Hanse does not read; expected FederatedTraining, ModelService, EdgeCluster, EdgeDataset, "
        "EdgePolicy of hanse.dev/v1alpha1, Namespace or ConfigMap of v1"),
    "no kind": (
        {"spec": {}},
        "x.yaml: is not a Kubernetes object, since it has no kind; expected FederatedTraining, ModelService, EdgeCluster, EdgeDataset, "
        "EdgePolicy of hanse.dev/v1alpha1, Namespace or ConfigMap of v1"),
    "another version": (
        {**a_training(), "apiVersion": "hanse.dev/v1"},
        'x.yaml: FederatedTraining hospitals: apiVersion: is "hanse.dev/v1"; expected hanse.dev/v1alpha1'),
    "no version": (
        without(a_training(), "apiVersion"),
        "x.yaml: FederatedTraining hospitals: apiVersion: is missing; expected hanse.dev/v1alpha1"),
}  # fmt: skip


@pytest.mark.parametrize(("document", "want"), BAD_KINDS.values(), ids=BAD_KINDS.keys())
def test_bad_kind(document: dict[str, Any], want: str) -> None:
    """A wrong kind or version says what is expected."""
    with pytest.raises(errors.UnknownKind) as caught:
        validation.parse(document, "x.yaml")
    assert str(caught.value) == want


def test_all_violations_are_told() -> None:
    """Every violation of an object is collected, one sentence on a line, rules of broken objects left out."""
    document = a_training(clusers={}, round__deadlineSeconds=0, clusters={"minimum": 3, "maximum": 2})
    with pytest.raises(errors.InvalidManifest) as caught:
        parsed(document)
    assert [violation.path for violation in caught.value.violations] == [
        "spec.clusers", "spec.round.deadlineSeconds", "spec.clusters.maximum"]  # fmt: skip
    assert len(str(caught.value).splitlines()) == 3
    assert (caught.value.path, caught.value.message) == (
        "spec.clusers",
        'unknown field; did you mean "clusters"?',
    )


# ---- laws and helpers --------------------------------------------------------------------------------------


def test_a_rule_that_cannot_be_evaluated_is_broken() -> None:
    """As in Kubernetes, an object is invalid if a rule cannot be evaluated. Text that is not CEL is an error
    in Hanse.
    """
    assert not rules.holds("self.missing > 1", {})
    with pytest.raises(rules.InvalidRule):
        rules.program("self..x")


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=8),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=8), inner, max_size=3),
    max_leaves=8,
)


@given(spec=JSON | st.fixed_dictionaries({}, optional={
    "app": JSON, "dataset": JSON, "clusters": JSON, "round": JSON, "strategy": JSON, "client": JSON}))  # fmt: skip
def test_any_document_gives_a_resource_or_sentences(spec: Any) -> None:
    """For any content of spec the result is a resource or a ManifestError without a pydantic message."""
    refusal: errors.ManifestError | None = None
    try:
        resource = parsed({**a_training(), "spec": spec})
    except errors.ManifestError as error:
        refusal = error
    if refusal is None:
        assert validation.parse(resource.manifest(), "again") == resource
    else:
        assert refusal.__cause__ is None
        assert str(refusal).startswith("training.yaml: FederatedTraining hospitals: spec")


@given(minimum=st.integers(-5, 1005), maximum=st.integers(-5, 1005))
def test_quorum_bounds(minimum: int, maximum: int) -> None:
    """A quorum is taken exactly if 1 <= minimum <= maximum <= 1000."""
    try:
        parsed(a_training(clusters={"minimum": minimum, "maximum": maximum}))
        is_valid = True
    except errors.InvalidManifest:
        is_valid = False
    assert is_valid == (1 <= minimum <= maximum <= 1000)


@given(values=st.dictionaries(st.sampled_from(["clusters", "round", "client"]), st.just({})))
def test_defaulting_twice_changes_nothing(values: dict[str, Any]) -> None:
    """Filling in defaults is idempotent."""
    full = schema.generate(training.FederatedTraining)
    document = a_training(**values)
    once = checking.with_defaults(full, document)
    assert checking.with_defaults(full, once) == once


@pytest.mark.parametrize(
    ("text", "want"),
    [("500m", "0.5"), ("2", "2"), ("4Gi", str(4 * 2**30)), ("1k", "1000"), ("1.5G", "1500000000")],
)
def test_quantity(text: str, want: str) -> None:
    """Quantities are numbers of their base unit."""
    assert meta.quantity(text) == meta.Decimal(want)


@pytest.mark.parametrize("text", ["", "Gi", "1GB", "x", "1.2.3", "-1"])
def test_bad_quantity(text: str) -> None:
    """Text that is no quantity is refused."""
    with pytest.raises(ValueError, match="is not a quantity"):
        meta.quantity(text)


@pytest.mark.parametrize(
    ("operator", "values", "want"),
    [("In", ["eu"], True), ("In", ["us"], False), ("NotIn", ["us"], True), ("NotIn", ["eu"], False),
     ("Exists", [], True), ("DoesNotExist", [], False)],
)  # fmt: skip
def test_selector_expressions(operator: str, values: list[str], want: bool) -> None:
    """Selectors compare labels as Kubernetes does."""
    selector = meta.LabelSelector.model_validate(
        {"matchExpressions": [{"key": "region", "operator": operator, "values": values}]}
    )
    assert selector.matches({"region": "eu"}) is want
    assert meta.LabelSelector().matches({})
    assert not meta.LabelSelector(match_labels={"a": "b"}).matches({"region": "eu"})


def test_conditions_move_only_with_their_status() -> None:
    """Setting a condition again keeps its time; another status takes the new time."""
    accepted = conditions.condition("Accepted", status=True, reason="Valid", message="")
    first = conditions.merge((), [accepted], 1, 0.0)
    assert conditions.merge(first, [accepted], 1, 60.0) == first
    (turned,) = conditions.merge(first, [accepted | {"status": "False"}], 1, 60.0)
    assert turned["lastTransitionTime"] == "1970-01-01T00:01:00Z"
