"""Turns a simulated project into what real edges need: a file for each owner, and a training for the hub.

The app and its settings are those of a simulation, because the bounds come from that run.
"""

from __future__ import annotations

import dataclasses
import json
import shutil
import textwrap
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from safetensors.numpy import load_file

from federation.analytics.reader import notation
from federation.analytics.settings import Settings, is_none
from federation.analytics.studies import plans
from federation.analytics.training import validation as validation_settings
from federation.analytics.training.schema import Schema
from federation.api import meta
from federation.api.fields import client_settings, noiseless_fields
from federation.api.owner_rules import statements
from federation.api.schemas import validation
from federation.api.text import yaml_text
from federation.apps import bundle
from hanse.apps import case_apps, packing
from hanse.apps.analytics import offered_columns
from hanse.apps.checks import stray_files
from hanse.apps.signatures import signature_files
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge.datasets import proposals
from hanse.edge.reviews import app_reviews, known_templates
from hanse.projects.handout import (
    differences,
    earlier_handouts,
    kustomization,
    needs,
    numbering,
    owner_rules,
    simulated_runs,
    varied_settings,
)
from hanse.results import earlier_runs, personalization, records
from hanse.simulation import undeclared_records
from hanse.simulation.local import dataset_writes, private, scenario

DIRECTORY, OWNERS = "handout", "owners"

_GENERATED = (OWNERS, "app", "training.yaml", kustomization.FILE, kustomization.DIRECTORY)
_SHOWN_CHARACTERS = 80
_MEMBER_LABEL = f"handout.{meta.GROUP}/"
"""With a training's name, it marks the edges of a handout that has more than a selector can list."""
_KEPT_FIELDS = ("mountPath", "nodeConfig", "columns", "disclosure", "privacy", "labels")
_STEPS = """\
# For the owner of {cluster}: the dataset and the rule that the training {training} needs.
# Read both below. They allow nothing without your approval.
# On a machine, type sudo before each command. On a cluster, use its kubeconfig.
#
# Run the join command that the hub administrator has sent you:
#     hanse join …
# Offer the directory with your data. N is about the number of rows that train; the hub reads it.
#     hanse datasets offer {name} DIRECTORY --from {cluster}.yaml --examples N
{person}{masks}{noise}# Review the training when it has started:
#     hanse approve {training}
{comparisons}"""
_ABOUT_COMPARISONS = """\
# That approval also covers the comparisons: other sites receive a model that was trained on your data alone,
# and the hub receives histograms of your columns.
"""
_STEP_FOR_PERSON = """\
# If a person has several rows, add --person COLUMN. The training's author proposes {person}.
"""
_STEP_FOR_ROWS = """\
# Epsilon holds per row. If a person has several rows, add --person COLUMN, and count people for N.
"""
_STEP_FOR_NOISE = (
    "Your choice: add --share-noise to the offer. If all {members} owners do, the model gets {share:.0%} of "
    "the noise that it gets otherwise. The price is that you trust the others to add their shares: {price}. "
    "Without it, your edge adds its full noise."
)
_COMMENT_WIDTH = 108
_STEP_FOR_MASKS = """\
# That prints your gate's key. Send it to the other owners, but not through the hub. Store theirs:
#     hanse gate trust {entries}
"""


def write(
    session: Session, project: Path, options: earlier_handouts.Options, run: Path | None = None
) -> dict[str, proposals.Proposal]:
    """Write the training, its app and the owners' files into DIRECTORY. Return the proposals by cluster.

    Raises: Refused, ManifestError, AppError, OSError.
    """
    compares = options.compares
    plan, target = scenario.read(project), project / DIRECTORY
    if plan.app_directory is None or not plan.selected_edges:
        raise Refused(f"{project} needs an app in a directory, and an edge with the training's dataset")
    clusters = _choose_clusters(plan, options.clusters)
    run = simulated_runs.check(plan, run) if run else simulated_runs.find(plan, records.readable(session))
    if refusal := noiseless_fields.describe_refusal(plan.training.spec.privacy.manifest()):
        raise Refused(f"no handout was written, because {refusal}")
    if refusal := personalization.describe_refusal(plan.app_directory, [run]):
        raise Refused(f"no handout was written, because {refusal}, and simulate again")
    record = simulated_runs.read_forms(plan, run)
    if needed := earlier_runs.read_report(run).undeclaredRecords:
        raise Refused(f"no handout was written. {undeclared_records.describe(needed)}, and simulate again")
    packed = bundle.pack(plan.app_directory)
    stray_files.check(plan.app_directory, packed)
    template = _recognise_template(packed.data, packed.digest)
    masks = options.masks or plan.training.spec.masks_updates
    if masks and template == "xgboost":
        raise Refused("secure aggregation cannot add up trees; omit it, or use the sklearn or torch template")
    if compares:
        _check_comparable(plan, clusters, masks=masks)

    # 1. The training. Under a release, the edges do not name their classes and columns.
    training = _derive_training(plan, clusters, masks=masks, purpose=options.purpose)
    if template == "images":
        training["spec"]["app"].setdefault("runConfig", {})["classes"] = ",".join(_read_classes(run))
    run_config = training["spec"]["app"].get("runConfig", {})
    is_private = any(private.protections(plan))
    if is_private and template in simulated_runs.TABLE_TEMPLATES and is_none(str(run_config.get("time"))):
        run_config["time"] = ""  # a private dataset asks nothing, and on 0.13.0 it refuses any value
    found_columns = run / "files" / private.FOUND_COLUMNS
    adds_columns = template in ("sklearn", "torch") and found_columns.exists()
    signatures = signature_files.of_app(plan.app_directory)
    # A further file changes the app's digest, so its signatures would not hold.
    notes = signature_files.attach(training["spec"], [] if adds_columns else signatures, packed.digest)
    if len(clusters) > meta.MAXIMUM_SELECTOR_VALUES:
        notes.append(
            f"a selector lists at most {meta.MAXIMUM_SELECTOR_VALUES} names, so ask the hub administrator to "
            f"run: kubectl label edgeclusters {' '.join(clusters)} {_MEMBER_LABEL}{plan.training.name}=true"
        )

    # 2. The rule and the datasets.
    columns = _derive_columns(plan, template, [found_columns, plan.app_directory / private.COLUMNS])
    growth = _estimate_growth(plan, columns, len(clusters))
    simulation = simulated_runs.Simulation(plan, run, template, bundle.read(packed.data), record)
    statement = None
    if not options.daily_limit and not owner_rules.needs_open_replies(simulation):
        statement = needs.derive(simulation, packed.digest, growth=growth, masks=masks, compares=compares)
    rule = owner_rules.derive(simulation, statement, baselines=clusters if compares else ())
    if statement is not None and not (options.fixed_limits or compares):
        rule = owner_rules.leave_to_approvals(rule, statement)
    if options.varied:
        statement = _vary(simulation, training, statement, rule, options.varied, masks=masks)
    if masks:
        rule.setdefault("privacy", {})["secureAggregation"] = {"knownMembers": len(clusters)}
    numbered = numbering.choose(plan, plan.app_directory, simulation.files)
    notes += numbered.notes
    if written := earlier_runs.read_report(run).datasetWrites:
        notes.append(dataset_writes.describe(written))
    by_cluster = {
        name: _propose(plan, clusters, name, rule, numbered.unneeded_keys)
        .extend(columns=columns)
        .without_weakening()
        for name in clusters
    }
    if compares and case_apps.read(plan.app_directory):
        notes.append(
            "these files do not allow `hanse datasets compare --project`, because it runs the app's own "
            "function without an egress policy; each owner needs a separate rule for that"
        )
    if compares:
        by_cluster = {
            name: dataclasses.replace(by_cluster[name], compares_datasets=True) for name in clusters
        }
    annotations = {}
    if template in (*simulated_runs.TABLE_TEMPLATES, "private-torch"):
        model_columns = found_columns if adds_columns else plan.app_directory / private.COLUMNS
        annotations = offered_columns.annotate(model_columns, simulation.run_config)
    texts = {
        name: _format_file(plan, clusters, name, proposal, annotations)
        for name, proposal in by_cluster.items()
    }
    notes += dict.fromkeys(warning for proposal in by_cluster.values() for warning in proposal.warnings)

    # 3. The files.
    notes += earlier_handouts.begin(target, options, _GENERATED)
    (target / OWNERS).mkdir()
    _copy_app(plan.app_directory, packed.data, target / "app")
    if adds_columns:
        columns_file = target / "app" / private.COLUMNS
        columns_file.write_bytes(found_columns.read_bytes())
        note = (
            f"{columns_file} has the simulation's classes, categories and scales, which all owners can read"
        )
        notes.append(f"{note}; sign that app again" if signatures else note)
    notes += _write_training(session, target, training, statement)
    for name, text in texts.items():
        (target / OWNERS / f"{name}.yaml").write_text(text, "utf-8")
    earlier_handouts.finish(target, _GENERATED)

    for note in (
        *notes,
        *_check_overrides(plan, clusters),
        *differences.list_notes(simulation, statement, by_cluster[clusters[0]]),
    ):
        session.note(note)
    return by_cluster


def _vary(
    simulation: simulated_runs.Simulation,
    training: dict[str, Any],
    statement: statements.Statement | None,
    rule: Mapping[str, Any],
    texts: Sequence[str],
    *,
    masks: bool,
) -> statements.Statement:
    """Return the statement with the varied settings, which the training then states. Raises: Refused."""
    if statement is None or "limitsFrom" not in rule["release"] or masks or simulation.is_private:
        raise Refused(
            "no handout was written, because with fixed limits, a daily limit, --compare, secure aggregation "
            "or a private dataset, an approval covers only one set of settings; pass --vary ''"
        )
    varied = statement.model_copy(update=varied_settings.parse(texts, simulation.run_config))
    # An edge does not rely on the app's default for a setting that the approved run has stated.
    names = [setting.name for setting in varied.ranges] + [setting.name for setting in varied.choices]
    stated = {name: simulation.run_config[name] for name in names}
    training["spec"]["app"].setdefault("runConfig", {}).update(stated)
    return varied


def _write_training(
    session: Session, target: Path, training: dict[str, Any], statement: statements.Statement | None
) -> list[str]:
    """Write the training for `hanse apply` and for kubectl, and return notes about both."""
    file = target / "training.yaml"
    file.write_text(yaml_text.dump([training]), "utf-8")
    submission = packing.submission_of(session, target, (), "", ())
    if statement is not None:
        # The copy of the app may have gained its columns, and the check may have added a lock.
        statement = statement.model_copy(update={"app_digest": bundle.pack(target / "app").digest})
        for manifest in (training, *submission.objects[-1:]):
            manifest["spec"]["statement"] = statement.model_dump(
                mode="json", by_alias=True, exclude_defaults=True
            )
        file.write_text(yaml_text.dump([training]), "utf-8")
    if submission.problems:
        return [
            f"do not send these files yet, because `hanse apply` would refuse the training: {problem}"
            for problem in submission.problems
        ]
    kustomization.write(target, training, submission.objects)
    (candidate,) = submission.candidates.values()
    return kustomization.describe_limits(candidate.lock)


def _choose_clusters(plan: scenario.Scenario, named: Sequence[str]) -> list[str]:
    """Return each name once, or those of the simulated edges. Raises: Refused."""
    clusters = list(dict.fromkeys(named)) or [edge.name for edge in plan.selected_edges]
    for name in clusters:
        if not meta.is_dns_label(name):
            short_name = name[:_SHOWN_CHARACTERS]
            raise Refused(f"{short_name!r} is not a valid cluster name; want 1 to 63 of a-z, 0-9 and -")
    return clusters


def _check_comparable(plan: scenario.Scenario, clusters: Sequence[str], *, masks: bool) -> None:
    """Raise Refused unless these clusters can get local-only baselines."""
    spec = plan.training.spec
    protections = {
        "secure aggregation": masks,
        "differential privacy": spec.privacy.differential_privacy or any(private.protections(plan)),
        "spec.confidential": spec.confidential,
    }
    if protection := next((name for name, is_used in protections.items() if is_used), ""):
        raise Refused(
            "no handout was written, because with --compare the hub and the other sites receive each site's "
            f"own model, which {protection} is meant to hide; omit --compare"
        )
    if not 2 <= len(clusters) < meta.MAXIMUM_SELECTOR_VALUES:
        raise Refused(f"--compare needs 2 to {meta.MAXIMUM_SELECTOR_VALUES - 1} clusters; omit it")


def _recognise_template(archive: bytes, digest: str) -> str:
    """Return the name of the template that is closest to an app; empty if none is close."""
    app = app_reviews.of_archive(archive, digest)
    match = known_templates.closest(app) if app else None
    return match.name if match else ""


def _read_classes(run: Path) -> list[str]:
    """The template `images` stores the names of its classes as JSON in an array."""
    classes: list[str] = json.loads(load_file(run / "model.safetensors")["classes"].tobytes())
    return classes


def _estimate_growth(plan: scenario.Scenario, columns: Mapping[str, Any], cluster_count: int) -> float:
    """Return by which factor a study's sums are larger on the real edges than in the simulation."""
    if plans.SITE not in columns.get("allow", ()):
        return 1.0
    # Each edge adds a row and a column to the matrix of a model with that term.
    return max(cluster_count / len(plan.selected_edges), 1) ** 2


def _copy_app(source: Path, archive: bytes, target: Path) -> None:
    target.mkdir()
    bundle.unpack(archive, target)
    for name, file in bundle.declared_files(source).items():  # such as a local base model
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, target / name)


def _derive_training(
    plan: scenario.Scenario, clusters: Sequence[str], *, masks: bool, purpose: str
) -> dict[str, Any]:
    """Return the training for the hub. Its dataset has its name, so that projects do not share one."""
    spec = plan.training.spec.manifest(defaults=False)
    if purpose:
        spec["purpose"] = purpose
    if "purpose" not in spec:
        raise Refused("owners decide by a training's purpose; state it with --purpose TEXT")
    spec["app"]["source"] = {"path": "app"}
    spec.pop("statement", None)
    spec |= {"dataset": plan.training.name, "clusters": _select(plan.training.name, clusters)}
    if masks:
        spec.setdefault("privacy", {})["secureAggregation"] = "Required"
    if plan.data_directory is not None:
        spec["server"]["data"]["path"] = str(plan.data_directory)
    metadata = plan.training.metadata.manifest(defaults=False)
    document = plan.training.manifest() | {"metadata": metadata, "spec": spec}
    validation.parse(document, "the training for the hub")
    return document


def _select(training: str, clusters: Sequence[str]) -> dict[str, Any]:
    """Return spec.clusters for exactly these edges, because any other would get the app and the model."""
    if len(clusters) > meta.MAXIMUM_SELECTOR_VALUES:
        return {"selector": {"matchLabels": {_MEMBER_LABEL + training: "true"}}, "minimum": len(clusters)}
    names = {"key": meta.CLUSTER_LABEL, "operator": "In", "values": list(clusters)}
    return {"selector": {"matchExpressions": [names]}, "minimum": len(clusters)}


def _derive_columns(plan: scenario.Scenario, template: str, files: Sequence[Path]) -> dict[str, Any]:
    """Return spec.columns; empty for an app that it does not bind. files: may have a model's columns."""
    run_config = scenario.configuration(plan)["runConfig"]
    if template == "study":
        names = plans.parse(run_config).columns
    elif template == "text":
        names = [notation.key(run_config[key]) for key in ("text", "label", "answer") if run_config[key]]
    elif template in ("sklearn", "torch", "xgboost") and (file := next(filter(Path.exists, files), None)):
        schema = Schema.parse(file.read_bytes())
        time = validation_settings.read_settings(
            run_config, {}
        ).time  # numbers order the rows, but are no input
        names = [schema.label, *schema.inputs, *([time] if time else [])]
    else:
        return {}
    person = Settings.of(run_config, {}).person
    columns: dict[str, Any] = {"allow": sorted({*names} - {person})}
    if person:
        columns["person"] = person
    return columns


def _propose(
    plan: scenario.Scenario,
    clusters: Sequence[str],
    cluster: str,
    rule: dict[str, Any],
    unneeded_keys: frozenset[str],
) -> proposals.Proposal:
    """Return the dataset of the simulated edge with that name, or of the first one, with the rule."""
    edge = next((edge for edge in plan.selected_edges if edge.name == cluster), plan.selected_edges[0])
    simulated = next(item.spec for item in edge.datasets if item.spec.name == plan.training.spec.dataset)
    spec = {key: value for key, value in simulated.manifest(defaults=False).items() if key in _KEPT_FIELDS}
    spec.get("privacy", {}).pop("replyTime", None)  # the time of a reply would show the number of rows
    # These keys have numbered the simulated edges. Where they are set, they now number the real ones.
    place = clusters.index(cluster)
    numbers = {"split-seed": place, scenario.PARTITION_ID: place, scenario.NUM_PARTITIONS: len(clusters)}
    for key in numbers.keys() & spec.get("nodeConfig", {}).keys():
        if key in unneeded_keys:
            del spec["nodeConfig"][key]
        else:
            spec["nodeConfig"][key] = numbers[key]
    return proposals.Proposal(plan.training.name, spec, rule)


def _format_file(
    plan: scenario.Scenario,
    clusters: Sequence[str],
    cluster: str,
    proposal: proposals.Proposal,
    annotations: Mapping[str, str],
) -> str:
    """annotations: those of the EdgeDataset."""
    manifests = proposal.to_manifests()
    if annotations:
        manifests[0]["metadata"]["annotations"] = dict(annotations)
    entries = " ".join(f"{other}=KEY" for other in clusters if other != cluster)
    steps = _STEPS.format(
        cluster=cluster,
        training=plan.title,
        name=proposal.name,
        person=_describe_person(proposal),
        noise=_describe_noise_choice(proposal, len(clusters)),
        comparisons=_ABOUT_COMPARISONS if proposal.compares_datasets else "",
        masks=_STEP_FOR_MASKS.format(entries=entries) if proposal.demands_masks else "",
    )
    return steps + yaml_text.dump(manifests)


def _describe_person(proposal: proposals.Proposal) -> str:
    if proposal.person:
        return _STEP_FOR_PERSON.format(person=json.dumps(proposal.person))
    return "" if proposal.privacy is None or proposal.privacy.has_persons else _STEP_FOR_ROWS


def _describe_noise_choice(proposal: proposals.Proposal, members: int) -> str:
    if not (price := proposal.describe_shared_noise()):
        return ""
    text = _STEP_FOR_NOISE.format(members=members, share=members**-0.5, price=price)
    return "".join(f"# {line}\n" for line in textwrap.wrap(text, _COMMENT_WIDTH, break_on_hyphens=False))


def _check_overrides(plan: scenario.Scenario, clusters: Sequence[str]) -> list[str]:
    """Name the entries that the clusters' names do not select. The simulation's labels do not reach a hub."""
    resolver = client_settings.Resolver(plan.training.spec.client)
    matched = {resolver.match({meta.CLUSTER_LABEL: name}) for name in clusters}
    return [
        f"{settings.field} selects none of these clusters by name; ask the hub administrator for the labels "
        f"of its selector, or select by {meta.CLUSTER_LABEL}"
        for settings in resolver.choices[1:]
        if settings not in matched
    ]
