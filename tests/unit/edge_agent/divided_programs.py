"""The parts into which an edge's programs are divided."""

from pathlib import Path

from edge_agent.parts import division_files, partitioning
from federation.api.owner_rules import dataset_privacy

PARTS = 5


def divided(directory: Path, files: dict[str, str | bytes], *, named=(), digest=None, **privacy):
    """Return the files of each part."""
    for name, content in files.items():
        path = directory / "data" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
    order = division_files.PartitionRequest(
        source=directory / "data",
        privacy=dataset_privacy.DatasetPrivacy(parts=PARTS, **privacy),
        secret="of this test",
        named_files=named,
        targets={part: directory / str(part) for part in range(PARTS)},
        numbered_digest=digest,
    )
    partitioning.divide(order)
    return [
        {str(path.relative_to(target)): path.read_bytes() for path in target.rglob("*") if path.is_file()}
        for target in order.targets.values()
    ]
