"""Checks that the rules of an edge state the fields whose defaults an owner may not expect."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from hanse.edge.reviews import omitted_fields
from hanse.upkeep.doctor import findings
from hanse.upkeep.doctor.common_checks import Findings
from hanse.upkeep.doctor.installations import Installation


def describe(omissions: Iterable[omitted_fields.Omission]) -> Iterator[findings.Finding]:
    for omission in omissions:
        yield findings.warning(omission.effect, omission.next_step)
    yield findings.ok("no rule omits approval or knownMembers")


async def omissions(edge: Installation) -> Findings:
    for finding in describe(await omitted_fields.find_in_cluster(edge.api, edge.namespace)):
        yield finding
