"""Decides which arrays of a reply may be something other than plain numbers.

One edge's garbage must not crash FedAvg, while an app with its own format must work as under Flower. So:

- Bytes under a label that the ServerApp uses itself are the app's business.
- Anything else is allowed for an array that the hub sent as opaque bytes, or with `structure: Any`.
- A norm cannot be computed from opaque bytes, so `maximumNorm` allows only the first case.

Numbers are checked in every case. `federation.wire.encoding.payloads` decides what they are. Of opaque bytes,
the hub checks only the size and the digest. It never unpacks them, and hands them to the app unchanged.
"""

from __future__ import annotations

from collections.abc import Sequence

from coordinator.aggregator.rounds import events
from coordinator.aggregator.updates import checks
from coordinator.aggregator.updates.checks import Latitude
from federation.api import training
from federation.api.statuses.reasons import UpdateViolation
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, npy, payloads

_OLDER_RECORDS = frozenset({"fitins.parameters", "evaluateins.parameters"})


def ignores_labels(sent: pb.MessageHeader) -> bool:
    """Whether a message is of Flower's older API, whose strategies decode a reply under any label."""
    return any(record.name in _OLDER_RECORDS for record in sent.records)


class Latitudes:
    """What the replies to one message may contain."""

    def __init__(
        self,
        sent: codec.OutgoingMessage,
        entries: Sequence[pb.ArrayEntry],
        limits: checks.Limits,
        *,
        is_update: bool,
    ) -> None:
        """entries: the sent arrays. is_update: whether the reply is aggregated as a model."""
        self._sent, self._limits, self._is_update = sent, limits, is_update
        self._entries = {entry.name: entry for entry in entries}
        self._labels = {entry.serialization for entry in self._entries.values()}
        self._is_strict = limits.maximum_norm is not None or limits.is_masked
        self._ignores_labels = ignores_labels(sent.header)

    def get(self, name: str) -> Latitude:
        """Return what the array with this name may be."""
        if self._is_strict:
            return Latitude.NONE
        if self._limits.structure is training.Structure.ANY:
            return Latitude.ANY_BYTES
        if name not in self._entries:
            return Latitude.NONE
        numbers = payloads.read_numbers(self._sent.arrays[self._entries[name].digest])
        if numbers is None:
            return Latitude.ANY_BYTES
        return Latitude.NONE if numbers.is_plain else Latitude.ANY_NUMBERS

    def is_read_by_numpy(self, entry: pb.ArrayEntry) -> bool:
        """Whether the ServerApp must be assumed to read an array of a reply as a .npy file."""
        if entry.serialization == npy.SERIALIZATION:
            return True
        counterpart = self._entries.get(entry.name)
        if counterpart is not None and counterpart.serialization == npy.SERIALIZATION:
            return True
        return self._is_update and bool(self._labels) and entry.serialization not in self._labels

    def check_label(self, entry: pb.ArrayEntry) -> events.Refused | None:
        """Refuse a label with which `Array.numpy` would raise an exception in the strategy."""
        if entry.serialization == npy.SERIALIZATION or not self.is_read_by_numpy(entry):
            return None
        if (self._ignores_labels and not self._is_strict) or self.get(entry.name) is Latitude.ANY_BYTES:
            return None
        finding = f"array {entry.name} is in the format {entry.serialization[:40]!r}, not in numpy's"
        return checks.refuse_opaque(finding, entry.name, self._limits)

    def check_bytes(
        self,
        entry: pb.ArrayEntry,
        description: checks.ArrayDescription,
        source: codec.Buffer | codec.ByteSource,
    ) -> events.Refused | None:
        """Check that the bytes of an array are of an allowed kind, and match its description."""
        numbers = payloads.read_numbers(source)
        if numbers is None and payloads.may_hide_numbers(source):
            text = f"array {entry.name} has a .npy header that numpy does not write, so it cannot be checked"
            return checks.refuse(UpdateViolation.UNREADABLE, text, entry.name)
        if not self.is_read_by_numpy(entry):
            return None
        if numbers is None:
            if self.get(entry.name) is Latitude.ANY_BYTES:
                return None
            return checks.refuse_opaque(_describe_opaque(entry.name, source), entry.name, self._limits)
        if entry.serialization == npy.SERIALIZATION and (
            refused := checks.check_layout(numbers.layout, description)
        ):
            return refused
        if numbers.is_plain or self.get(entry.name) is not Latitude.NONE:
            return None
        return checks.refuse_opaque(_describe_opaque(entry.name, source), entry.name, self._limits)

    def check_norm_is_possible(self) -> events.Refused | None:
        """Refuse an update of the older API if its distance from the sent model cannot be computed."""
        if self._limits.maximum_norm is None:
            return None
        for name, entry in self._entries.items():
            source = self._sent.arrays[entry.digest]
            if (
                entry.serialization == npy.SERIALIZATION
                and not entry.dtype
                and not payloads.read_numbers(source)
            ):
                return checks.refuse_opaque(f"array {name} was sent as opaque bytes", name, self._limits)
        return None


def _describe_opaque(name: str, source: codec.Buffer | codec.ByteSource) -> str:
    """Say why bytes are not a plain .npy file."""
    try:
        header = npy.read_header(bytes(codec.slice_of(source, 0, min(len(source), npy.MAXIMUM_HEADER_BYTES))))
    except ValueError as error:
        return f"array {name} is not a readable .npy file: {error}"
    return f"array {name} has {len(source)} bytes, its header calls for {header.total_bytes}"
