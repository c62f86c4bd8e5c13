"""Who masks with whom, and which sums may be unmasked. Gates and aggregator apply the same rules.

Members that a gate does not know may be the hub's inventions. They hold none of its shares, their signatures
do not count for it, and their masks do not hide it.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Collection

from federation.masks import keys, messages, ring

PARTNERS_EACH_SIDE = 6
"""Up to 13 members, each is the partner of all others. Beyond that, the work of a gate does not grow."""


def threshold(offer: messages.Offer) -> int:
    """Return how many holders must sign and reveal. Two such groups share known_members - 1 holders."""
    return (len(offer.holders) + offer.known_members) // 2


def noise_share(offer: messages.Offer) -> float:
    """Return the least variance that a member adds, in squared steps."""
    return 0.0 if offer.noise is None else offer.noise.sigma**2 / offer.known_members


@dataclasses.dataclass(frozen=True)
class SharedNoise:
    """A member adds only `sigma` of the noise that it offered, in the round with this digest."""

    offered: messages.Noise
    sigma: float
    round_digest: bytes

    def own_sigma(self, needed: float) -> float:
        """A need that has grown since the offer is the member's own to cover."""
        return math.sqrt(self.sigma**2 + max(0.0, needed**2 - self.offered.sigma**2))


class Round:
    """What follows from a View."""

    def __init__(self, view: messages.View) -> None:
        self.view = view
        self.digest = view.digest()
        self.offers = {offer.member: offer for offer in view.offers}
        self.grid = ring.Grid(view.offers)
        self.partners: dict[int, set[int]] = {member: set() for member in self.offers}
        for member, offer in self.offers.items():
            holders = (set(offer.holders) & self.offers.keys()) - {member}
            circle = sorted(holders, key=lambda holder: (holder < member, holder))
            reach = max(PARTNERS_EACH_SIDE, offer.known_members - 1)
            for partner in circle[:reach] + circle[-reach:]:
                self.partners[member].add(partner)
                self.partners[partner].add(member)

    def covers(self, member: int) -> set[int]:
        """Return the partners whose masks hide a member.

        It must know them. They must not have given strangers so many shares that the hub could get both of
        their secrets: each two groups of their holders share one that the member knows.
        """
        holders = set(self.offers[member].holders)
        offers = (self.offers[partner] for partner in self.partners[member] & holders)
        return {
            offer.member
            for offer in offers
            if 2 * threshold(offer) - len(offer.holders) > len(set(offer.holders) - holders)
        }

    def exposed(self, arrived: Collection[int]) -> set[int]:
        """Return the members whose update would be in a sum with fewer known ones than they demand."""
        return {
            member
            for member in arrived
            if 1 + len(self.covers(member).intersection(arrived)) < self.offers[member].known_members
        }

    def hidden(self, arrived: Collection[int]) -> set[int]:
        """Return the largest part of these members in which none is exposed."""
        members = set(arrived)
        while exposed := self.exposed(members):
            members -= exposed
        return members

    def needed(self, arrived: Collection[int]) -> set[int]:
        """Return the members of which the aggregator needs a secret."""
        return set(arrived).union(*(self.partners[member] for member in arrived))

    def shortfall(self, arrived: Collection[int], answered: Collection[int]) -> int:
        """Return how many more holders must answer before each needed secret has its threshold."""
        offers = (self.offers[member] for member in self.needed(arrived))
        return max([0, *(threshold(offer) - len(set(offer.holders) & set(answered)) for offer in offers)])

    def shared_noise(self, member: int) -> SharedNoise | None:
        """Return the noise that a member adds; None unless the grid is shared.

        It suffices even if only the covers with the least noise arrive.
        """
        offer = self.offers[member]
        if offer.noise is None or not self.grid.is_shared:
            return None
        shares = sorted(noise_share(self.offers[cover]) for cover in self.covers(member))
        lacking = offer.noise.sigma**2 - math.fsum(shares[: offer.known_members - 1])
        return SharedNoise(offer.noise, math.sqrt(max(noise_share(offer), lacking)), self.digest)

    def own_mask(self, seed: bytes) -> ring.Mask:
        return ring.Mask(keys.derive("own mask", seed, self.digest), is_added=True)

    def pair_mask(self, member: int, private_key: bytes, partner: int) -> ring.Mask:
        """Return the mask that a member applies for a partner, who applies its opposite.

        Raises: StepRefusedError.
        """
        try:
            secret = keys.agree(private_key, self.offers[partner].mask_key)
        except ValueError as error:
            raise messages.StepRefusedError("a member's mask key is invalid") from error
        pair = sorted((member, partner))
        return ring.Mask(keys.derive("pair mask", secret, self.digest, *pair), is_added=member < partner)
