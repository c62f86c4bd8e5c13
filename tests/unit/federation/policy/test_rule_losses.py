"""What an egress policy takes away from a training."""

import dataclasses

import pytest

from federation.api.owner_rules.release import Release
from federation.api.owner_rules.statements import Statement
from federation.policy import members, rule_losses

NEEDS = rule_losses.Needs(kept_metric="dice", round_seconds=600, rounds=20)
SERVING = {"metricNames": ["dice", "loss"], "eachRoundMetrics": ["dice"]}


def needing(*metrics: str) -> Statement:
    return Statement(app_digest="sha256:" + "0" * 64, metric_names=metrics, last_round_metrics=metrics)


@pytest.mark.parametrize(
    ("fields", "needs", "named"),
    [
        ({}, {}, []),
        ({"metrics": "EachRound", "eachRoundMetrics": []}, {}, []),
        ({"eachRoundMetrics": []}, {"kept_metric": ""}, []),
        ({"eachRoundMetrics": ["loss"]}, {}, [("release.metrics", "spec.model.keep")]),
        ({"metrics": "Never"}, {}, [("release.metrics", "spec.model.keep")]),
        ({"metrics": "EachRound", "metricNames": ["loss"]}, {}, [("release.metricNames", "spec.model.keep")]),
        ({"replyDeadlineSeconds": 600}, {}, []),
        ({"replyDeadlineSeconds": 599}, {}, [("release.replyDeadlineSeconds", "spec.round.deadlineSeconds")]),
        ({"replyIntervalSeconds": 600}, {}, [("release.replyIntervalSeconds", "spec.round.deadlineSeconds")]),
        ({"maximumReplies": 20}, {}, []),
        ({"maximumReplies": 19}, {}, [("release.maximumReplies", "num-server-rounds")]),
        ({}, {"statement": needing("loss", "iou")}, [("release.metricNames", "does not get the metrics")]),
        ({}, {"statement": needing("loss"), "rounds": 0}, [("release.metrics", "num-server-rounds")]),
    ],
)
def test_each_loss_names_the_field_of_the_rule_and_that_of_the_training(
    fields: dict, needs: dict, named: list[tuple[str, str]]
) -> None:
    asked = dataclasses.replace(NEEDS, **needs)

    clauses = rule_losses.describe(rule_losses.find(asked, Release.model_validate(SERVING | fields)), asked)

    assert len(clauses) == len(named)
    assert all(field in clause for clause, pair in zip(clauses, named, strict=True) for field in pair)


def test_known_members_without_a_release_postpone_the_kept_metric() -> None:
    assert not rule_losses.find(NEEDS, None)
    assert not rule_losses.find(NEEDS, members.UNLIMITED, has_all_metrics=True)
    for terms in (members.UNLIMITED, Release.model_validate(SERVING)):
        assert rule_losses.find(NEEDS, members.with_few_metrics(terms), has_all_metrics=True) == (
            "BestRound",
        )
