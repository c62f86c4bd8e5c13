"""`hanse datasets offer`: offers a directory on a machine, or with a project's file on any edge."""

from __future__ import annotations

import dataclasses
import json
from pathlib import Path
from typing import Annotated

import typer

from federation.analytics.reader import notation
from federation.api import dataset, manifests, meta
from federation.api.text import yaml_text
from hanse.apps.analytics import column_advice, offered_columns
from hanse.cli.common import help_pages, options, output
from hanse.cli.dataset import offer_updates
from hanse.common.display import tables
from hanse.common.session.errors import Refused
from hanse.edge import machines
from hanse.edge.datasets import offered, proposals
from hanse.edge.keys import gates
from hanse.installation import edge_manifests


@help_pages.grouped({"Privacy": "--person --allow --deny --share-noise"})
def offer(
    name: Annotated[str, typer.Argument(metavar="NAME", help="The name by which trainings select the data.")],
    directory: Annotated[
        Path,
        typer.Argument(
            metavar="DIRECTORY", help="The directory with the data. Clients can read everything in it."
        ),
    ],
    proposal_file: Annotated[
        Path | None,
        typer.Option("--from", metavar="FILE", help="The file for your edge from `hanse handout`."),
    ] = None,
    settings: Annotated[
        list[str] | None,
        typer.Option(
            "--node-config",
            metavar="KEY=VALUE",
            help="Set a value in context.node_config, where $(MOUNT_PATH) stands for the directory. Can be "
            "repeated. Unless a value is a path, `data` is set to the directory, or to its only file.",
        ),
    ] = None,
    examples: Annotated[
        int | None, typer.Option(min=0, metavar="N", help="The number of examples to declare to the hub.")
    ] = None,
    person: Annotated[
        str,
        typer.Option(
            metavar="COLUMN",
            help="The column that identifies a person. A private dataset then protects each person, and "
            "--examples counts people.",
        ),
    ] = "",
    share_noise: Annotated[
        bool,
        typer.Option(
            "--share-noise",
            help="Add only a share of a private dataset's noise, and trust the other members to add theirs.",
        ),
    ] = False,
    allow: Annotated[
        list[str] | None,
        typer.Option(
            metavar="COLUMN", help="Allow templates to use only this column (default: all). Can be repeated."
        ),
    ] = None,
    deny: Annotated[
        list[str] | None,
        typer.Option(metavar="COLUMN", help="Prevent templates from using this column. Can be repeated."),
    ] = None,
    yes: Annotated[
        bool, typer.Option("--yes", "-y", help="Update an offered dataset without asking.")
    ] = False,
    namespace: options.EdgeNamespace = edge_manifests.NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Offer a directory as a dataset.

    Each training that uses the dataset waits for `hanse approve`. The hub learns the dataset's name, but
    nothing about the files, and the command warns about columns that look personal. With --from, it also
    warns if your table does not fit the training's model.

    On a standalone edge, this writes an EdgeDataset and an EdgePolicy into one file, which you can edit or
    remove. On a cluster, it requires --from, copies the files into a new PVC called NAME-data, and applies
    both objects.

    If the dataset is offered already, --from shows what the new file changes, and asks before it updates both
    objects. What you have set yourself stays, and so do `privacy` and the files in the PVC.

    Examples:
        # Offer a directory on a standalone edge
        hanse datasets offer heart-disease /srv/heart --examples 123
    """
    from hanse.edge.machine import offering

    node_config = {}
    for key, equals, value in (setting.partition("=") for setting in settings or ()):
        if not (key and equals):
            raise Refused(f"--node-config {key[:80]!r}: want KEY=VALUE")
        node_config[key] = yaml_text.value(value)
    columns = {key: value for key, value in {"person": person, "allow": allow, "deny": deny}.items() if value}
    session, directory = options.session(), directory.resolve()
    machine = machines.find(session)
    if machine is None and proposal_file is None:
        raise Refused(
            "this machine is not an edge; run `hanse join --machine` first. On a cluster, declare an "
            "EdgeDataset, or add --from FILE"
        )
    if not meta.is_dns_label(name):
        raise Refused(f"{name[:80]!r} is not a valid dataset name; want 1 to 63 of a-z, 0-9 and -")
    if not directory.is_dir():
        problem = "is a file; put it into a directory of its own" if directory.exists() else "does not exist"
        raise Refused(f"{directory} {problem}")
    earlier = None if proposal_file is None else offered.find(session, machine, namespace, name)
    if proposal_file is None:
        proposal = offering.propose(name, directory, node_config)
    elif examples or earlier is not None:
        proposal = proposals.read(proposal_file, name)
    else:
        raise Refused("--from needs --examples N, about the number of your rows; it is your edge's weight")
    declared = {} if examples is None else {"examples": examples}
    proposal = proposal.extend(nodeConfig=node_config, declare=declared, columns=columns)
    if person:
        proposal = proposal.with_person(person)
    elif proposal_file is not None:
        proposal = _settle_person(proposal, directory)
    if share_noise:
        proposal.to_manifests()  # refuses invalid options first
        proposal = proposal.with_shared_noise()
    given_config, given_columns = node_config, columns
    node_config, columns = (proposal.data.get(key, {}) for key in ("nodeConfig", "columns"))
    document: dict[str, object] = {"dataset": name, "nodeConfig": node_config}
    if earlier is not None:
        if share_noise:
            raise Refused("an update never changes privacy; omit --share-noise, and edit the EdgeDataset")
        chosen = {"nodeConfig": given_config, "declare": declared, "columns": given_columns}
        spec = offer_updates.run(session, machine, earlier, proposal, directory, chosen, yes=yes)
        node_config, columns = (spec.get(key, {}) for key in ("nodeConfig", "columns"))
        proposal = dataclasses.replace(
            proposal, data={key: value for key, value in spec.items() if key != "volume"}
        )
        place, document["nodeConfig"] = "its manifests follow the new file", node_config
    elif machine is None:
        session.run(proposals.offer_on_cluster, namespace, proposal, directory)
        place, document["claim"] = f"its files are in PVC {proposal.claim}", proposal.claim
    else:
        file = offering.offer(session, machine, proposal, directory)
        place, document["file"] = f"its manifests are in {file}", str(file)
    advice = column_advice.examine(
        directory, node_config, dataset.Columns.model_validate(columns), is_own_list=bool(allow)
    )
    lines = [
        f"{directory} is offered as {name}; {place}",
        *(f"an app finds node_config[{key!r}] = {value!r}" for key, value in node_config.items()),
    ]
    if "allow" in columns:
        lines.append(f"templates may use only {', '.join(columns['allow'])}")
    if "person" in columns:
        lines.append(f"people are counted by the column {columns['person']}")
    warnings = [*proposal.warnings, *advice.warnings]
    if proposal_file is not None:
        warnings += _compare_with_model(proposal_file, proposal, directory)
    lines += [f"warning: {warning}" for warning in warnings]
    if advice.proposal:
        lines.append(f"if that is right, write below `spec:` of the EdgeDataset:  columns: {advice.proposal}")
    if proposal.demands_masks:
        document["gateKey"] = key = gates.wait_for_key(session, namespace)
        lines.append(f"send the other owners your gate's key: {key or '`hanse gate key` prints it'}")
    lines.append("each training waits for you; `hanse approve` lists them")
    document |= {"warnings": warnings, "proposedColumns": json.loads(advice.proposal or "null")}
    output.result(form, "\n".join(map(tables.plain, lines)), document)


def _compare_with_model(file: Path, proposal: proposals.Proposal, directory: Path) -> list[str]:
    annotations = manifests.load_file(file)[0].metadata.annotations
    spec = dataset.EdgeDatasetSpec.model_validate(proposal.to_manifests(directory)[0]["spec"])
    return offered_columns.compare(annotations, spec, directory)


def _settle_person(proposal: proposals.Proposal, directory: Path) -> proposals.Proposal:
    """Take the person that a file proposes only if the owner's own rows agree."""
    declared = dataset.Columns.model_validate(proposal.data.get("columns", {}))
    node_config = proposal.data.get("nodeConfig", {})
    person = column_advice.confirm_person(directory, node_config, declared, proposal.person)
    if proposal.person and person != notation.key(proposal.person):
        warning = f"the file proposes {proposal.person} as the person, which your rows do not confirm"
        proposal = dataclasses.replace(proposal, warnings=(*proposal.warnings, warning))
    if not person:
        return proposal
    if proposal.privacy is not None and proposal.privacy.has_persons:  # only the owner overrides its key
        return proposal.extend(columns={"person": person})
    return proposal.with_person(person)
