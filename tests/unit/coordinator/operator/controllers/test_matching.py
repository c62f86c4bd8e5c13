"""Which clusters a training's selector takes."""

from hypothesis import given
from hypothesis import strategies as st

from coordinator.operator.controllers import cluster_cache
from federation.api import meta

LABELS = st.none() | st.dictionaries(st.sampled_from("xy"), st.sampled_from("12"))
SELECTORS = st.builds(
    lambda labels: {"matchLabels": labels}, st.dictionaries(st.just("x"), st.sampled_from("12"))
)
CLUSTER = st.tuples(st.just("cluster"), st.sampled_from("abc"), LABELS)
TRAINING = st.tuples(st.just("training"), st.sampled_from(("one", "two")), SELECTORS)


@given(st.lists(CLUSTER | TRAINING))
def test_it_is_as_if_all_had_been_compared_anew(updates: list[tuple[str, str, dict[str, str]]]) -> None:
    """This holds for any order of changes to clusters and trainings."""
    matching, last = cluster_cache.SelectorIndex(), dict[tuple[str, str], dict[str, str] | None]()
    for kind, name, value in updates:
        if kind == "training":
            matching.set_selector(name, meta.LabelSelector.model_validate(value))
        elif value is not None or last.get((kind, name)) is not None:
            matching.set_labels(name, value)
        last[kind, name] = value
    labels = {name: value for (kind, name), value in last.items() if kind == "cluster" and value is not None}
    selectors = {name: value for (kind, name), value in last.items() if kind == "training"}
    for uid, selector in selectors.items():
        read = meta.LabelSelector.model_validate(selector)
        want = {name for name, value in labels.items() if read.matches(value)}
        assert matching.find_clusters(uid) == want
    for name in "abc":
        assert matching.find_trainings(name) == {
            uid for uid in selectors if name in matching.find_clusters(uid)
        }
