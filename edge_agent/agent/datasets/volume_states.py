"""What the agent knows about the volume of a dataset."""

import dataclasses

from federation.api.statuses import reasons

Reason = reasons.EdgeDatasetReason


@dataclasses.dataclass(frozen=True, slots=True)
class Volume:
    """What is known about one dataset's volume. `exists` is None if it cannot be checked.

    fetch: the name of the bucket fetch when the volume was checked; empty for other volumes.
    one_node: the volume is a claim that only pods on one node can mount at a time.
    size_bytes, content: the size and a digest of the data, if the agent can see them.
    checksum: of a bucket's objects; see `offers.Offer`.
    """

    exists: bool | None = None
    message: str = ""
    reason: Reason = Reason.VOLUME_NOT_FOUND
    fetch: str = ""
    one_node: bool = False
    size_bytes: int | None = None
    content: str = ""
    checksum: str = ""


EMPTY_FOLDER = Volume(
    exists=False,
    message="the last client found the dataset's folder missing or empty; upload the files with `hanse "
    "datasets upload --folder`, or fix spec.volume.persistentVolumeClaimFolder.subPath",
)


def fetching(message: str) -> Volume:
    """Return the state of a volume for which trainings wait."""
    return Volume(exists=False, message=message, reason=Reason.FETCHING)
