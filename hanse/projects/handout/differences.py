"""Says in which ways the training on real edges will differ from its simulation."""

from __future__ import annotations

from collections.abc import Iterator

from edge_agent.policy import ceilings, private_data
from federation.api import policy, sentences
from federation.api.owner_rules import release, statements
from federation.models import app_metrics
from federation.policy import rule_losses
from hanse.common.display import intervals
from hanse.edge.datasets import proposals
from hanse.projects.handout import gate_trial, owner_rules
from hanse.projects.handout.simulated_runs import Simulation
from hanse.simulation.local import private

_GRADIENT_STEPS = (
    "so the edges take gradient steps instead of Newton's method, and the model is near the pooled one only "
    "if the edges are alike"
)
_MASKED_STUDY = (
    "secure aggregation hides each site's own estimates, so the report has no forest plot by site; to get "
    "it, write the handout without --masks, and without secureAggregation in training.yaml"
)


def list_notes(
    simulation: Simulation, statement: statements.Statement | None, proposal: proposals.Proposal
) -> Iterator[str]:
    """Yield a note for each difference. proposal: that of any owner."""
    protection = simulation.card.get("protection") or {}
    was_masked = protection.get("masks")
    if was_masked and not proposal.demands_masks:
        yield (
            "the simulation had secure aggregation, and these files do not require it, so an edge with few "
            "people may refuse; to require it, add --masks"
        )
    first_model = simulation.plan.training.spec.model.first
    if first_model is not None and (first_model.url or "").startswith("file://"):
        yield (
            "a hub cannot read the file in spec.model.from.url; copy it to your team's store, and pass that "
            "URL to `hanse apply --set spec.model.from.url=URL`"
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
    if terms is None or statement is None:
        yield _explain_open_replies(simulation)
        return
    has_fixed_limits = terms.limits_from is None
    if not has_fixed_limits:
        terms = ceilings.combine(statement, [ceilings.read(terms, statement)])
        yield "an edge on 0.13.0 refuses these files; if an owner cannot upgrade, add --fixed-limits"
    if proposal.privacy is not None:
        terms = private_data.limit_metrics(terms, proposal.privacy)
        yield "the datasets are private, so the model and its metrics get new noise in each training"
    spec = simulation.plan.training.spec
    needs = rule_losses.Needs(
        kept_metric=spec.model.keep.metric if spec.model.keep else "",
        round_seconds=spec.round.deadline_seconds,
        rounds=simulation.stated_rounds,
        statement=statement.model_copy(update={"metric_names": tuple(simulation.list_metrics())}),
    )
    withheld = rule_losses.list_withheld_metrics(needs, terms)
    yield from rule_losses.describe(rule_losses.find(needs, terms), needs, withheld)
    if terms.integer_metrics:
        yield (
            f"{sentences.listed(terms.integer_metrics, 3)} had only integer values, so the gate stops a "
            "reply in which one has a fraction; if that can happen, always report it as a float, and "
            "simulate again"
        )
    if statement.ranges or statement.choices:
        yield (
            "the gate stops a run whose varied settings make the model larger or need more replies than the "
            "simulation, so simulate the most demanding values"
        )
    if terms.integer_metrics and has_fixed_limits:
        yield (
            f"release.integerMetrics keeps {sentences.listed(terms.integer_metrics, 3)} as integers; an edge "
            "on 0.13.0 refuses that field, so its owner upgrades first, or removes the field and sends floats"
        )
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
    if not owner_rules.needs_open_replies(simulation):
        return "with --daily-limit, no gate filters the replies; the rule limits only the bytes of a day"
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
    conversions = (
        conversion for form in simulation.replies for conversion in gate_trial.list_conversions(form)
    )
    if narrowed := sorted({name for name, own_type, _ in conversions if own_type.kind == "f"}):
        yield (
            f"the gate rounds {sentences.listed(narrowed, 3)} to the type in which the hub sends them, so "
            "the model's last digits differ from the simulation's"
        )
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
    late = sorted({*terms.app_metrics} - {*terms.early_metrics}, key=lambda name: ("/" in name, name))
    if shown := [name for name in late if not app_metrics.is_detail(name)]:
        consequence = "a model from before the last round lacks them"
        if not simulation.template and spec.strategy is None:
            consequence = "a ServerApp that reads them earlier fails or computes something else"
        yield f"the ServerApp gets {sentences.listed(shown)} only in the last round, so {consequence}"
    if terms.early_metrics and (spec.model.keep or not simulation.template):
        yield (
            f"the gate rounds metrics to {terms.metric_decimals} decimals, which affects whatever the "
            "ServerApp computes or chooses with them"
        )
    if lists := sorted(
        {name for phase in phases for reply in phase.clusters.values() for name in reply.lists}
    ):
        yield f"lists never pass an egress policy, so the hub does not get {sentences.listed(lists)}"
    has_converged = simulation.sends_sums and len(simulation.list_phases("Train")) < simulation.stated_rounds
    if simulation.has_scores and (spec.model.keep or not has_converged):
        yield (
            "the histograms of the scores stay at the edges, so the report has no auc and no ROC curve; they "
            "leave only for the last model of a linear template that has converged"
        )
