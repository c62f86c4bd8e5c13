"""`hanse lab images`: this checkout's images as archives, for nodes without a registry."""

from __future__ import annotations

import time
from typing import Annotated

import typer

from federation.api import sentences
from hanse.cli.common import groups, output
from hanse.common.session.errors import Failed, Interrupted, Refused

app = groups.group(
    "images", "Build Hanse's images without Docker.", {"Build the default images": "hanse lab images build"}
)


@app.callback()
def commands() -> None:
    """Build Hanse's images without Docker."""


@app.command()
def build(
    targets: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="TARGET…",
            help="coordinator, edge-agent, client, client-sklearn, aggregator-sklearn, client-torch, "
            "aggregator-torch, client-transformers, aggregator-transformers (default: the first three).",
        ),
    ] = None,
    refresh: Annotated[bool, typer.Option("--refresh", help="Download the Debian packages again.")] = False,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Build Hanse's images into one archive, without Docker.

    Unchanged images come from the cache.

    Examples:
        # Build two of the images
        hanse lab images build coordinator client
    """
    from hanse.installation.distribution import images
    from hanse.simulation.lab import interface

    began, is_quiet = time.monotonic(), output.is_set(output.QUIET)

    def report(line: str) -> None:
        if not is_quiet:
            typer.echo(f"{time.monotonic() - began:6.1f} s  {line}", err=True)

    try:
        built = images.build(targets or images.DEFAULT, report, refresh=refresh)
        report("writing the archive")
        archive = images.together(built)
    except ValueError as error:
        raise Refused(str(error)) from error
    except (images.ImagesMissing, interface.LabError) as error:
        raise Failed(str(error)) from error
    except OSError as error:
        raise Failed(f"{error.filename or 'the images'}: {error.strerror or error}") from error
    except KeyboardInterrupt:
        raise Interrupted("interrupted; what is whole stays in the cache") from None
    if form.is_document:
        output.show(form, images.document(built, archive))
        return
    for image in built:
        typer.echo(f"{image.name}  {sentences.size(image.size_bytes)}")
    typer.echo(f"in one archive: {archive}")
