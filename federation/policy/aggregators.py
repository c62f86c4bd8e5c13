"""What an owner demands of a confidential aggregator, and their list of those that they accept."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Mapping

from federation.api import gate_terms, sentences
from federation.policy import members

MEASUREMENTS, IMAGES, MINIMUM_TCB = _ENTRIES = ("measurements", "images", "minimumTcb")
MAXIMUM_LINES = 256

_VERSION = r"(fmc|bootloader|tee|snp|microcode)[ =:]+(0x[0-9a-f]{1,8}|[0-9]{1,3})\b"
_LINES = {
    MEASUREMENTS: (r"([0-9a-f]{96})", "96 hexadecimal digits"),
    IMAGES: (r"(?:\S+@)?(sha256:[0-9a-f]{64})", "an image's digest, sha256:…"),
    MINIMUM_TCB: (rf"((?:milan|genoa|turin):(?:[ ,]*{_VERSION})+),?", "like Genoa: snp 23, microcode 84"),
}


@dataclasses.dataclass(frozen=True, slots=True)
class Demand:
    """An empty list accepts no aggregator. The gate's refusal then names the values that it saw.

    minimum_tcb: by CPU family, the oldest accepted version of parts of the firmware.
    known_members: 1 if the owner believes the hub's list of members.
    is_required_by_rule: False if only the training asks for attestation.
    """

    measurements: tuple[str, ...]
    images: tuple[str, ...]
    minimum_tcb: Mapping[str, Mapping[str, int]]
    known_members: int = 1
    known_keys: tuple[str, ...] = ()
    is_required_by_rule: bool = False

    @property
    def description(self) -> list[str]:
        listed = dict(zip(_ENTRIES, (self.measurements, self.images, self.minimum_tcb), strict=True))
        if lacking := [entry for entry, values in listed.items() if not values]:
            proof = (
                f"Nothing leaves yet: the ConfigMap {gate_terms.AGGREGATORS} lacks {', '.join(lacking)}. "
                "`hanse gate evidence --help` shows where to get them."
            )
        else:
            proof = (
                f"Nothing leaves until the aggregator proves AMD SEV-SNP on {' or '.join(self.minimum_tcb)}, "
                f"a listed guest, this app, and a listed image ({sentences.listed(self.images)})."
            )
        about_members = (
            "The hub may invent the other clusters (privacy.attestation.knownMembers prevents that)."
        )
        if self.known_members > 1:
            about_members = (
                f"The ServerApp gets your update only among those of {self.known_members} known gates."
            )
        elif not self.is_required_by_rule:
            about_members = "The hub can drop this protection, unless the rule has privacy.attestation."
        return [proof, about_members, "The ServerApp can pass updates on. The hub sees metrics and logs."]


def demand_of(config_maps: Mapping[str, Mapping[str, str]], known_members: int) -> Demand:
    """Read the owner's list of aggregators.

    known_members: 0 if no rule demands attestation.

    Raises: ValueError, as a part of a sentence that the hub may read.
    """
    entries = config_maps.get(gate_terms.AGGREGATORS, {})
    if unknown := sorted(entries.keys() - _ENTRIES):
        raise ValueError(
            f"its ConfigMap {gate_terms.AGGREGATORS} has the entry {unknown[0]}, and may have only "
            f"{', '.join(_ENTRIES)}"
        )
    minimum_tcb: dict[str, dict[str, int]] = {}
    for line in _values(entries, MINIMUM_TCB):
        family = line.partition(":")[0].title()
        versions = minimum_tcb.setdefault(family, {})
        for part, version in re.findall(_VERSION, line):
            versions[part] = max(versions.get(part, 0), _version(family, part, version))
    return Demand(
        measurements=_values(entries, MEASUREMENTS),
        images=_values(entries, IMAGES),
        minimum_tcb=minimum_tcb,
        known_members=max(known_members, 1),
        known_keys=members.known_keys(config_maps, known_members) if known_members > 1 else (),
        is_required_by_rule=known_members > 0,
    )


def _version(family: str, part: str, text: str) -> int:
    """Return one number of the lowest firmware version.

    Raises: ValueError for a minimum that no chip can reach.
    """
    version = int(text, 16 if text.startswith("0x") else 10)
    place = f"{MINIMUM_TCB} in its ConfigMap {gate_terms.AGGREGATORS} has {part} {text} for {family}"
    if version > 255:
        raise ValueError(f"{place}, and versions end at 255 (of a microcode revision, the last byte counts)")
    if part == "fmc" and version and family != "Turin":
        raise ValueError(f"{place}, and only Turin has that part")
    return version


def _values(entries: Mapping[str, str], entry: str) -> tuple[str, ...]:
    pattern, expected_form = _LINES[entry]
    place = f"{entry} in its ConfigMap {gate_terms.AGGREGATORS}"
    lines = entries.get(entry, "").lstrip("\ufeff").lower().splitlines()
    if len(lines) > MAXIMUM_LINES:
        raise ValueError(f"{place} has more than {MAXIMUM_LINES} lines")
    values = []
    for number, line in enumerate(lines, 1):
        for item in re.split(";" if entry == MINIMUM_TCB else r"[;,\s]", line.partition("#")[0]):
            if text := " ".join(item.split()):
                if (match := re.fullmatch(pattern, text)) is None:
                    raise ValueError(f"line {number} of {place} is not {expected_form}")
                values.append(match[1])
    if len(values) > MAXIMUM_LINES:
        raise ValueError(f"{place} has more than {MAXIMUM_LINES} values")
    return tuple(sorted(set(values)))
