"""`hanse models compare`, which is also `hanse runs compare`."""

from __future__ import annotations

import dataclasses
from typing import Annotated

import typer

from hanse.cli.common import options, output
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.results import model_cards


def compare(
    sources: Annotated[
        list[str],
        typer.Argument(
            metavar="RUN|TRAINING…", help="Two or more simulations, or trainings as NAMESPACE/NAME."
        ),
    ],
    in_namespace: options.Namespace = "",
    namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Compare the metrics and settings of models side by side.

    Only the settings that differ are shown.

    Examples:
        # Compare two trainings
        hanse models compare cardiology/hospitals cardiology/hospitals-2
    """
    from hanse.hub.storage import models  # `hanse runs list` must not wait for this import

    session = options.session()
    if len(sources) < 2:
        raise Refused("specify at least two models to compare")
    loaded_cards = models.cards(session, sources, in_namespace, namespace, models.card_for_comparison)
    titles, cards = [title for title, _ in loaded_cards], [card for _, card in loaded_cards]
    measured, different = model_cards.comparison(cards)
    if form.is_document:
        described = [
            {"model": title, **{key: card.get(key) for key in ("sha256", "round")}}
            for title, card in loaded_cards
        ]
        on_same = {
            name: None if shared is None else dataclasses.asdict(shared)
            for name, shared in model_cards.on_same_clusters(cards).items()
        }
        output.show(
            form, {"models": described, "metrics": measured, "onSameClusters": on_same, "settings": different}
        )
        return
    typer.echo("\n".join(model_cards.metric_tables(titles, cards)))
    typer.echo("")
    typer.echo(
        model_cards.side_by_side("SETTING", titles, different, is_exact=True)
        if different
        else "the settings are the same"
    )
