"""Says in which ways the training on real edges will differ from its simulation."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from edge_agent.policy import private_data
from federation.api import policy, sentences
from federation.api.owner_rules import release
from federation.models import app_metrics
from federation.policy import rule_losses
from hanse.common.display import intervals
from hanse.edge.datasets import proposals
from hanse.projects.handout import owner_rules
from hanse.projects.handout.simulated_runs import TABLE_TEMPLATES, Simulation
from hanse.simulation.local import private

_GRADIENT_STEPS = (
    "so the edges take gradient steps instead of Newton's method, and the model is near the pooled one only "
    "if the edges are alike"
)
_MASKED_STUDY = (
    "secure aggregation hides each site's own estimates, so the report has no forest plot by site; to get "
    "it, write the handout without --masks, and without secureAggregation in training.yaml"
)


def list_notes(simulation: Simulation, proposal: proposals.Proposal, target: Path) -> Iterator[str]:
    """Yield a note for each difference. proposal: that of any owner. target: the handout's directory."""
    protection = simulation.card.get("protection") or {}
    was_masked = protection.get("masks")
    if was_masked and not proposal.demands_masks:
        yield (
            "the simulation had secure aggregation, and these files do not require it, so an edge with few "
            f"people may refuse; to require it, remove {target} and add --masks"
        )
    if protection.get("noise_at") and not simulation.is_private:
        yield "the simulation had private datasets, and these files have none; set spec.privacy in site.yaml"
    if (
        simulation.template in ("sklearn", "torch")
        and (simulation.run / "files" / private.FOUND_COLUMNS).exists()
    ):
        yield (
            "real edges do not report which columns had missing values, so when the model predicts, it only "
            "warns of a missing value or an unknown category, and does not refuse the row"
        )
    terms = policy.PolicyRule.model_validate(proposal.rule).release
    if terms is None:
        yield _explain_open_replies(simulation)
        return
    if proposal.privacy is not None:
        terms = private_data.limit_metrics(terms, proposal.privacy)
        yield "the datasets are private, so the model and its metrics get new noise in each training"
    spec = simulation.plan.training.spec
    needs = rule_losses.Needs(
        kept_metric=spec.model.keep.metric if spec.model.keep else "",
        round_seconds=spec.round.deadline_seconds,
        rounds=simulation.stated_rounds,
        metrics=frozenset(simulation.list_metrics()),
    )
    yield from rule_losses.describe(rule_losses.find(needs, terms), needs)
    if simulation.template == "study":
        yield "under an egress policy, the hub cannot compare the sites' units"
        if proposal.demands_masks:
            yield _MASKED_STUDY
        return
    if proposal.demands_masks and not was_masked and simulation.template != "sklearn":
        yield "secure aggregation rounds the updates, so the model's last digits differ from the simulation's"
    yield from _describe_updates(simulation)
    yield from _describe_metrics(simulation, terms)
    metric, reported = simulation.judged_metric, simulation.list_metrics("Evaluate")
    has_sums = app_metrics.ROWS in reported and intervals.is_average(metric)
    if (
        proposal.compares_datasets
        and metric
        and not has_sums
        and app_metrics.DEVIATION + metric not in reported
    ):
        yield (
            f"the report will show differences in {metric}, but no verdicts; to get them, report "
            f"{app_metrics.DEVIATION}{metric} and {app_metrics.CASES}{metric} beside it, and simulate again"
        )


def _explain_open_replies(simulation: Simulation) -> str:
    if simulation.template == "xgboost":
        cause = "trees grow"
    elif simulation.declared_records:
        cause = f"the app sends the records {sentences.listed(sorted(simulation.declared_records))}"
    else:
        cause = "the arrays may change their shapes (spec.updateChecks.structure)"
    return f"{cause}, which no egress policy allows; the rule limits the bytes of a day instead"


def _describe_updates(simulation: Simulation) -> Iterator[str]:
    if simulation.template == "sklearn" and simulation.is_private:
        yield f"a private dataset sends no exact sums, {_GRADIENT_STEPS}"
    elif simulation.template == "sklearn" and not simulation.sends_sums:
        yield (
            f"this older copy of the template sends no sums under an egress policy, {_GRADIENT_STEPS}; "
            "to get the simulation's model, create the project again with `hanse new`"
        )
    elif simulation.sends_sums:
        yield f"if an owner adds clipping or rounding to the rule, no exact sums leave, {_GRADIENT_STEPS}"
        return
    averages = "updates" if simulation.template else "updates and metrics"
    yield (
        f"the hub weights each edge's {averages} by its owner's declared number of examples, and not by the "
        "app's num-examples; the model is the simulation's if each owner declares the rows that train"
    )
    if simulation.plan.training.spec.model.keep and not simulation.template:
        yield (
            "those weights also apply to the evaluations, so spec.model.keep may choose another round than "
            "in the simulation, unless each edge evaluates on the same share of its rows"
        )


def _describe_metrics(simulation: Simulation, terms: release.Release) -> Iterator[str]:
    spec, phases = simulation.plan.training.spec, simulation.list_phases()
    if spec.model.keep and terms.early_metrics:
        shown = [name for name in terms.early_metrics if not app_metrics.is_detail(name)]
        yield (
            f"for spec.model.keep, the edges send {sentences.listed(shown)} in each round, with "
            f"{terms.metric_decimals} decimals; a model from before the last round has no other metrics"
        )
    elif not simulation.template and spec.strategy is None and simulation.list_metrics():
        yield (
            "metrics leave only in the last round; if your ServerApp acts on earlier ones, the owners must "
            "list them in release.eachRoundMetrics"
        )
    if lists := sorted(
        {name for phase in phases for reply in phase.clusters.values() for name in reply.lists}
    ):
        yield f"lists never pass an egress policy, so the hub does not get {sentences.listed(lists)}"
    if not simulation.template and any(phase.clusters for phase in simulation.list_phases("Query")):
        yield (
            "the ServerApp sends queries, whose replies count towards release.maximumReplies and have no "
            "metrics before the last round; simulate with the owners' rules before you send them"
        )
    has_scores = any(
        owner_rules.SCORE_METRICS[0] in phase.metrics for phase in simulation.list_phases("Evaluate")
    )
    has_converged = simulation.sends_sums and len(simulation.list_phases("Train")) < simulation.stated_rounds
    if has_scores and simulation.template in TABLE_TEMPLATES and (spec.model.keep or not has_converged):
        yield (
            "the histograms of the scores stay at the edges, so the report has no auc and no ROC curve; they "
            "leave only for the last model of a linear template that has converged"
        )
