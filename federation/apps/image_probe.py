"""Describes the Python and the packages of an image that a training has chosen.

Such an image must not write where other apps read. So it only runs `layout.probe_command`, in an init
container, and an image of the hub or the edge builds the environment.
"""

from __future__ import annotations

import pathlib

import pydantic
from packaging import tags as wheel_tags

from federation.apps import contents, errors

MAXIMUM_BYTES = 1024 * 1024


class Image(pydantic.BaseModel):
    """A training chooses its image, so the fields are checked. They become parts of paths and messages."""

    python: str = pydantic.Field(pattern=r"^3\.[0-9]{1,2}$")
    machine: str = pydantic.Field(pattern=r"^\w{1,20}$")
    system: str = pydantic.Field(pattern=r"^\w{1,20}$")
    tags: list[tuple[str, str, str]]
    packages: dict[str, str]

    @classmethod
    def here(cls) -> Image:
        target = contents.Target.here()
        return cls(
            python=target.python,
            machine=target.machine,
            system=target.system,
            tags=[(tag.interpreter, tag.abi, tag.platform) for tag in target.tags],
            packages=contents.installed(),
        )

    @classmethod
    def read(cls, path: pathlib.Path) -> Image:
        """Read the file that the probe has written. Raises: UnfitLock."""
        try:
            if path.is_symlink() or not path.is_file():
                raise FileNotFoundError(path)
            with path.open("rb") as stream:
                return cls.model_validate_json(stream.read(MAXIMUM_BYTES))
        except (OSError, pydantic.ValidationError):
            raise errors.UnfitLock(
                "the chosen image did not list its packages; build it on an image of this version of Hanse"
            ) from None

    def write(self, path: str) -> None:
        pathlib.Path(path).write_text(self.model_dump_json())

    @property
    def target(self) -> contents.Target:
        tags = tuple(wheel_tags.Tag(*parts) for parts in self.tags)
        return contents.Target(self.python, self.machine, self.system, tags)
