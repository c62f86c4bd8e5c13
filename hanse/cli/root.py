"""The `hanse` command and its subcommands.

Each command reads its options, calls the library, and prints. `groups.Command` turns errors into one sentence
and an exit code (2: the input or the environment must be corrected first; 1: it ran and failed). A command's
module is imported only when the command runs.
"""

from __future__ import annotations

from typing import Annotated

import click
import typer

from federation.system import version
from hanse.cli.common import groups
from hanse.cli.common.lazy_group import Entry, LazyGroup

_SECTIONS = {
    "First steps, on this machine": {
        "new": Entry("simulation.new:new", "Create a project with an app, a training and edges."),
        "simulate": Entry("simulation.simulate:simulate", "Run a whole federation on this machine."),
        "ui": Entry("training.ui:ui", "Open the web UI for trainings, rounds and clusters.", connects=True),
        "report": Entry("model.report:report", "Write an HTML report on a trained model.", connects=True),
        "serve": Entry(
            "model.serve:serve", "Serve a trained model on this machine, with a web form.", connects=True
        ),
        "doctor": Entry(
            "health.doctor:doctor", "Check this machine, a hub or an edge for problems.", connects=True
        ),
    },
    "For data scientists": {
        "handout": Entry(
            "simulation.handout:handout", "Generate the files that take a project to real edges."
        ),
        "apply": Entry(
            "training.apply:apply", "Submit a FederatedTraining to the hub, and follow it.", connects=True
        ),
        "watch": Entry("training.watch:watch", "Follow a training's progress until it ends.", connects=True),
        "logs": Entry("training.logs:show", "Show the logs of a simulation or a training.", connects=True),
        "trainings": Entry("training.trainings:app", "List, describe, pause, stop and delete trainings."),
        "models": Entry("model.models:app", "Fetch, list, evaluate, compare and delete trained models."),
        "predict": Entry(
            "model.predict:predict",
            "Write the rows of a table with a model's predictions, as CSV.",
            connects=True,
        ),
        "datasets": Entry("dataset.datasets:app", "Find and compare datasets, or provide them at an edge."),
        "runs": Entry("experiment.run_commands:app", "List, compare, name and tag runs."),
        "app": Entry("training.apps:app", "Lock, pack and sign Flower apps."),
        "track": Entry("training.tracking:track", "Log a finished simulation to MLflow or Weights & Biases."),
        "checkpoints": Entry(
            "simulation.checkpoint_commands:app", "List and delete the checkpoints of unfinished simulations."
        ),
        "journal": Entry("training.journal:app", "Show or verify a training's journal."),
        "mcp": Entry(
            "training.assistant:serve", "Give an AI assistant read access to the hub.", connects=True
        ),
    },
    "For data owners": {
        "join": Entry("edge.join:join", "Join a federation as an edge, or upgrade the agent.", connects=True),
        "approve": Entry(
            "edge.approvals:approve", "Review, approve or reject trainings at your edge.", connects=True
        ),
        "policy": Entry("edge.policies:app", "Test your edge's policy, or stop a training there."),
        "audit": Entry("edge.audit:app", "Show, verify, archive and report on an edge's audit log."),
        "gate": Entry("edge.gate:app", "Manage the keys of your edge's gate."),
        "leave": Entry("edge.leave:leave", "Leave the federation.", connects=True),
    },
    "For hub administrators": {
        "install": Entry(
            "membership.install:install", "Install a hub, or upgrade it to this version.", connects=True
        ),
        "token": Entry("membership.join_tokens:app", "Create, list and revoke join tokens."),
        "clusters": Entry("membership.memberships:app", "List, describe, approve and expel edge clusters."),
        "teams": Entry("membership.teams:app", "Set up the teams that share a hub."),
        "ca": Entry("membership.authority:app", "Show, rotate or replace the certificate authority."),
        "export": Entry("backup.commands:export", "Export a hub to an encrypted file.", connects=True),
        "import": Entry(
            "backup.commands:import_", "Import an exported hub into a newly installed one.", connects=True
        ),
    },
    "Tools": {
        "support-bundle": Entry(
            "health.support:support_bundle",
            "Collect diagnostics for a bug report into one file.",
            connects=True,
        ),
        "lab": Entry("simulation.lab:app", "Run a hub and edges as Kubernetes clusters on this machine."),
        "version": Entry(
            "health.versions:show", "Print the versions of this CLI and of the hub.", connects=True
        ),
        "help": Entry("help_command:show", "Show the help of a command."),
        "completion": Entry("completion:completion", "Print the shell completion script."),
    },
}
COMMANDS = {name: entry for section in _SECTIONS.values() for name, entry in section.items()}
_VERBS_OF_KUBECTL = ("get", "list", "describe", "delete")


class _Hanse(LazyGroup):
    sections = _SECTIONS

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Tell someone who types kubectl's order of words which order Hanse has."""
        if args[0] in _VERBS_OF_KUBECTL and not ctx.resilient_parsing:
            group = self.get_command(ctx, args[1]) if args[1:] else None
            has_verb = isinstance(group, click.Group) and args[0] in group.commands
            noun = group.name if group is not None and has_verb else "trainings"
            raise click.UsageError(
                f"no such command {args[0]!r}; the resource comes first, as in `hanse {noun} {args[0]}`", ctx
            )
        return super().resolve_command(ctx, args)


app = groups.group(
    "hanse",
    "Federated learning on data that stays in many Kubernetes clusters.",
    {
        "Train the example on this machine, without a cluster": "hanse simulate",
        "Submit a training to a hub, and follow it": "hanse apply -f training.yaml",
        "List the trainings of all namespaces": "hanse trainings list -A",
    },
    completes=True,
    cls=_Hanse,
)


def _print_version(is_requested: bool) -> None:
    if is_requested:
        typer.echo(f"hanse {version.version()}")
        raise typer.Exit


@app.callback()
def hanse(
    context: typer.Context,
    shows_version: Annotated[
        bool, typer.Option("--version", help="Print the version.", callback=_print_version, is_eager=True)
    ] = False,
) -> None:
    """Take what is common to all commands."""
    if begin := context.obj:  # the command is imported by now; see `main`
        begin()
