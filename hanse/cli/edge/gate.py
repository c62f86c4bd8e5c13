"""`hanse gate`: what an owner tells other owners about their gate, and which aggregators it accepts."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from hanse.cli.common import groups, options, output
from hanse.common.display import tables
from hanse.edge.keys import gate_keys, gates, known_keys
from hanse.installation import edge_manifests

app = groups.group(
    "gate",
    "Manage the keys of your edge's gate.\n\nThe gate is the proxy through which all replies leave your "
    "edge.",
    {"Print your gate's key for the other owners": "hanse gate key"},
)


@app.command("key", connects=True)
def key(
    namespace: options.EdgeNamespace = edge_manifests.NAMESPACE, form: output.Form = output.Output.TEXT
) -> None:
    """Print the fingerprint of your gate's key.

    Secure aggregation and attestation need this key. Run the command with the edge's kubeconfig or on a
    standalone edge, and send the output to the other owners, but not through the hub or its administrator.
    They store it with `hanse gate trust`.

    The key lasts as long as the gate's volume, or until you run `hanse gate replace-keys`.

    Examples:
        # Print the fingerprint
        hanse gate key
    """
    session = options.session()
    fingerprint = gates.key(session, namespace)
    output.result(form, fingerprint, {"gateKey": fingerprint})


@app.command("trust", connects=True)
def trust(
    entries: Annotated[list[str], typer.Argument(metavar="NAME=KEY...", help="An edge and its gate's key.")],
    namespace: options.EdgeNamespace = edge_manifests.NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Store the keys of other owners' gates.

    Secure aggregation hides your updates among these gates, so get each key from its owner, and not from the
    hub or its administrator. The keys are stored in the hanse-known-members ConfigMap, and apply to all of
    your rules.

    Examples:
        # Trust two other edges
        hanse gate trust budapest=sha256:KEY cleveland=sha256:KEY
    """
    keys = known_keys.add(options.session(), namespace, entries)
    output.result(form, f"your gate knows {', '.join(sorted(keys))}", {"knownMembers": keys})


@app.command("replace-keys", connects=True)
def replace_keys(
    only: Annotated[
        gate_keys.Purpose | None, typer.Option(help="Replace only this key (default: both).", metavar="KEY")
    ] = None,
    namespace: options.EdgeNamespace = edge_manifests.NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Replace your gate's keys, for example after a leak.

    The gate has one key for the audit log and one for secure aggregation. The audit log continues, and both
    its old and its new key verify all of it. The other owners must store the new key for secure aggregation
    before your next training that uses it or attestation. Budgets and state are kept.

    Examples:
        # Replace only the audit log's key
        hanse gate replace-keys --only audit
    """
    replaced = gate_keys.replace(options.session(), namespace, [only] if only else list(gate_keys.Purpose))
    lines = []
    if "publicKey" in replaced:
        lines += ["The audit log has a new key. Give it to your auditors:", replaced["publicKey"].strip()]
    if "gateKey" in replaced:
        lines += [
            "The gate has a new key for secure aggregation. Give it to the other owners, but not through "
            "the hub:",
            replaced["gateKey"],
        ]
    output.result(form, "\n".join(lines), replaced)


@app.command("evidence")
def evidence(
    place: Annotated[
        Path,
        typer.Argument(
            metavar="FILE|DIR",
            exists=True,
            help="The reports (.bin, or .json from /aa/evidence), next to their chips' certificates (.der or "
            ".pem).",
        ),
    ],
    form: output.Form = output.Output.TEXT,
) -> None:
    """Verify AMD SEV-SNP reports, as your gate does.

    This prints each report's values for the hanse-aggregators ConfigMap, and exits with 1 if a report is
    refused. A gate that refuses an aggregator also shows its values in `hanse audit show`. Separate values
    with newlines or semicolons, and check each entry before you trust it:

    measurements: Compute them with sev-snp-measure from the guest's firmware, kernel, parameters and number
    of CPUs. Accept only a Kata guest whose default policy (AGENT_POLICY_FILE) denies all requests, because a
    host could otherwise claim the hash of Hanse's policy and start the guest without it.

    images: List the digests of the aggregator images that you trust, such as those of a signed version of
    Hanse.

    minimumTcb: For each CPU family, list the oldest firmware that AMD's security bulletins consider safe.
    Hanse does not read AMD's revocation lists.

    Examples:
        # Verify the reports in a directory
        hanse gate evidence reports
    """
    results = gates.verify_reports(place)
    lines = []
    for name, values in results.items():
        lines += [tables.plain(name), *(f"  {entry}: {text}" for entry, text in values.items())]
    output.result(form, "\n".join(lines), results)
    if any("refused" in values for values in results.values()):
        raise typer.Exit(output.FAILED)
