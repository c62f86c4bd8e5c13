"""Stores how a project's data were divided, so that a run can divide them again with other settings."""

from __future__ import annotations

import hashlib
import os
import tomllib
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pydantic
import tomli_w

from federation.api.text import saved_text
from hanse.common.session.errors import SimulationError
from hanse.common.session.reporter import Reporter

if TYPE_CHECKING:  # each simulation reads its recipe, and numpy would slow its start
    from hanse.apps.partitions import image_parts, schemes, table_parts

FILE = "hanse-partition.toml"

IID = "iid"
"""The value of partition.alpha for even parts."""

_HEADING = """\
# How `hanse new` has divided the data in edges/. An edit does not divide them again.
# For other parts, use `hanse simulate --set partition.alpha=0.1`, or `--sweep`.
"""


class Recipe(pydantic.BaseModel, frozen=True, extra="forbid"):
    """The options of `hanse new --partition`.

    source: the table or the folder, relative to the project.
    edges: None if each value of the column `by` is an edge.
    alpha: of the Dirichlet distribution; None for IID parts.
    for_template: the parts have the plain dates and units that a template reads.
    shuffle: the rows of each part have a random order. Recipes of 0.8.0 lack it, and keep the table's order.
    parts: if they are random, their `digest_parts`. It shows whether the edges still have them.
    """

    source: str
    edges: int | None = None
    alpha: float | None = None
    seed: int = 0
    by: str = ""
    label: str = ""
    person: str = ""
    time: str = ""
    for_template: bool = False
    shuffle: bool = False
    parts: str = ""

    @property
    def are_random(self) -> bool:
        """Whether chance has divided a template's table, so that its parts cannot differ in their units."""
        return self.for_template and not self.by

    def describe(self) -> dict[str, Any]:
        """Return the settings that a run records."""
        fields = self.model_dump(exclude={"for_template", "shuffle", "parts"}) | {
            "source": Path(self.source).name
        }
        if self.alpha is None and not self.by:
            fields["alpha"] = IID
        return {name: value for name, value in fields.items() if value not in (None, "")}

    def divide(self, project: Path, reporter: Reporter) -> table_parts.Partition | image_parts.Partition:
        """Read the source, and assign its rows. Raises: SimulationError, OSError."""
        from hanse.apps.partitions import image_parts, schemes, table_parts

        source = project / self.source
        scheme = schemes.Scheme(
            self.edges, self.by, self.alpha, self.label, self.seed, self.person, self.shuffle, self.time
        )
        if source.is_dir():
            return image_parts.Partition(source, scheme, for_template=self.for_template)
        return table_parts.Partition(source, scheme, reporter, for_template=self.for_template)


def digest_parts(places: Iterable[Path]) -> str:
    """Return a digest of the files in the edges' directories, in whichever order. Raises: OSError."""
    digests = []
    for file in (path for place in places for path in place.rglob("[!.]*") if path.is_file()):
        with file.open("rb") as stream:
            digests.append(hashlib.file_digest(stream, "sha256").digest())
    return hashlib.sha256(b"".join(sorted(digests))).hexdigest()


def save(
    project: Path, source: Path, scheme: schemes.Scheme, *, for_template: bool, places: Iterable[Path] = ()
) -> None:
    """Write the recipe of a new project. places: the directories with a table's parts. Raises: OSError."""
    from hanse.apps.partitions import schemes

    recipe = Recipe(
        source=os.fsencode(os.path.relpath(source.resolve(), project.resolve())).decode(errors="replace"),
        edges=scheme.edges or (None if scheme.by else schemes.DEFAULT_EDGES),
        alpha=scheme.dirichlet,
        seed=scheme.seed,
        by=scheme.by,
        label=scheme.label,
        person=scheme.person,
        time=scheme.time,
        for_template=for_template,
        shuffle=scheme.shuffle,
    )
    if recipe.are_random and source.is_file():
        recipe = recipe.model_copy(update={"parts": digest_parts(places)})
    (project / FILE).write_text(_HEADING + tomli_w.dumps(recipe.model_dump(exclude_defaults=True)), "utf-8")


def load(project: Path) -> Recipe | None:
    """Return a project's recipe; None if it has none. Raises: SimulationError, ManifestError."""
    path = project / FILE
    try:
        return Recipe.model_validate(tomllib.loads(saved_text.decode(path.read_bytes(), str(path))))
    except FileNotFoundError:
        return None
    except pydantic.ValidationError as error:
        problem = error.errors()[0]
        raise SimulationError(f"{path}: {problem['loc'][0]}: {problem['msg']}; correct it") from error
    except (OSError, tomllib.TOMLDecodeError) as error:
        raise SimulationError(f"{path}: {error}; fix or remove the file") from error
