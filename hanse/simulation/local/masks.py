"""Makes the simulated owners demand secure aggregation: the option `--masks`.

An edge sends its smallest groups only into a sum that its owner has demanded. Masks that only the training
asks for prove nothing, so the option changes the training and each owner's rules.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from pathlib import Path

from federation.api import gate_terms
from federation.api.policy import EdgePolicy
from federation.api.schemas import validation
from federation.api.text import yaml_text
from federation.apps.errors import NoResult
from hanse.apps.analytics import simulated_columns
from hanse.apps.partitions import recipes
from hanse.common.session.errors import Refused
from hanse.simulation.local import private, scenario

_IN_TRAINING = """\
  privacy:
    secureAggregation: Required  # the hub reads only sums over all edges
"""
_IN_RULE = """\
      privacy:
        secureAggregation: {{knownMembers: {members}}}  # this edge's sums leave only in a sum of so many
"""
_STUDY_RELEASE = """\
      release:  # without one, masks would also keep back who refuses, and each site's number of rows
        arrays: ["*"]
        maximumArrayBytes: 1Gi
        metrics: EachRound
        metricNames: [hanse.refused, hanse.withheld, hanse.lacks, hanse.rows, hanse.gaps]
        replyIntervalSeconds: 0
"""
_STUDY_CLIENT = Path("study", "client_app.py")
_DECLARATION = """\
  declare:
    examples: {rows}  # about the number of rows; the hub reads it
"""


def applied(plan: scenario.Scenario) -> scenario.Scenario:
    """Return the scenario in which each rule demands a sum over all edges. Raises: Refused, ManifestError."""
    members = _count_members(len(plan.selected_edges))
    if plan.training.spec.update_checks.structure == "Any":
        raise Refused("--masks cannot add up updates that grow, such as trees; omit it")
    is_study = plan.app_directory is not None and (plan.app_directory / _STUDY_CLIENT).is_file()
    edges = [
        dataclasses.replace(
            edge,
            resources=tuple(_demand(resource, members, is_study=is_study) for resource in edge.resources),
        )
        for edge in plan.edges
    ]
    settings = ["spec.privacy.secureAggregation=Required", f"spec.clusters.minimum={members}"]
    return scenario.with_settings(dataclasses.replace(plan, edges=tuple(edges)), settings)


def write_into(project: Path, rows: Mapping[str, int], *, is_study: bool) -> None:
    """Add the demand to the files that `hanse new` has just written. Raises: Refused, OSError.

    rows: by edge.
    """
    members = _count_members(len(rows))
    training = project / "training.yaml"
    text = training.read_text("utf-8").replace("    minimum: 2\n", f"    minimum: {members}\n")
    training.write_text(text + _IN_TRAINING, "utf-8")
    for edge, count in rows.items():
        site = project / scenario.EDGES / edge / "site.yaml"
        data, rules = site.read_text("utf-8").split("---\n")
        if "  declare:" not in data:
            data += _DECLARATION.format(rows=count)
        rules += _IN_RULE.format(members=members) + (_STUDY_RELEASE if is_study else "")
        site.write_text(f"{data}---\n{rules}", "utf-8")
    if not is_study:  # a table template would ask each edge for its columns, which masks forbid
        _write_columns(project, list(rows))


def _count_members(edges: int) -> int:
    if not gate_terms.MINIMUM_MEMBERS <= edges <= gate_terms.MAXIMUM_MEMBERS:
        raise Refused(
            f"--masks needs {gate_terms.MINIMUM_MEMBERS} to {gate_terms.MAXIMUM_MEMBERS} edges, and there "
            f"are {edges}; change their number, or omit it"
        )
    return edges


def _demand(resource: scenario.EdgeResource, members: int, *, is_study: bool) -> scenario.EdgeResource:
    if not isinstance(resource, EdgePolicy):
        return resource
    document = resource.manifest()
    for rule in document["spec"].get("rules", ()):
        if rule["effect"] == "Allow":
            rule.setdefault("privacy", {})["secureAggregation"] = {"knownMembers": members}
            if is_study:
                rule.setdefault("release", yaml_text.documents(_STUDY_RELEASE, "--masks")[0]["release"])
    changed = validation.parse(document, "--masks")
    assert isinstance(changed, EdgePolicy)
    return changed


def _write_columns(project: Path, edges: list[str]) -> None:
    """Write the columns on which the edges would agree without masks."""
    directories = {edge: (project / scenario.EDGES / edge / "data").resolve() for edge in edges}
    try:
        run_config = scenario.configuration(scenario.read(project))["runConfig"]
        recipe = recipes.load(project)
        are_random = recipe is not None and recipe.are_random
        columns = simulated_columns.infer(run_config, directories, are_random=are_random)
    except (ValueError, NoResult) as error:
        raise Refused(
            f"--masks needs the model's columns beforehand, but {error}. To change training.yaml first, omit "
            "--masks here, and pass it to `hanse simulate`"
        ) from None
    (project / "app" / private.COLUMNS).write_text(columns, "utf-8")
