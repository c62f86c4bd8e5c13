"""The aggregator's side of the protocol: from the revealed shares to the sum."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterator, Mapping, Sequence

from federation.masks import keys, messages, ring, rules, shamir


def request(
    holder: int,
    arrivals: messages.Arrivals,
    signatures: Mapping[int, messages.Signature],
    offered: Mapping[int, messages.Offered],
) -> messages.Unmask:
    return messages.Unmask(
        arrivals=arrivals,
        signatures={member: answer.signature for member, answer in signatures.items()},
        sealed={
            member: answer.sealed[holder] for member, answer in offered.items() if holder in answer.sealed
        },
    )


def opposite_masks(
    current: rules.Round, arrived: Collection[int], answers: Mapping[int, messages.Shares]
) -> list[ring.Mask]:
    """Return the masks that cancel those in the sum of the arrived updates. Raises: StepRefusedError."""
    masks = []
    for member in sorted(current.needed(arrived)):
        offer = current.offers[member]
        shares = [
            (holder, answer.shares[member])
            for holder, answer in answers.items()
            if holder in offer.holders and member in answer.shares
        ]
        secret = shamir.combine(dict(shares[: rules.threshold(offer)]))
        if member in arrived and keys.derive("seed digest", secret) == offer.seed_digest:
            masks.append(dataclasses.replace(current.own_mask(secret), is_added=False))
        elif member not in arrived and keys.public_key(secret) == offer.mask_key:
            partners = current.partners[member].intersection(arrived)
            masks += [current.pair_mask(member, secret, partner) for partner in partners]
        else:
            raise messages.StepRefusedError("the gates revealed too few valid shares")
    return masks


def sums(masked_arrays: Sequence[ring.Source], masker: ring.Masker) -> Iterator[ring.Values]:
    """Yield the blocks of one array's unmasked sum."""
    first, *streams = map(ring.blocks, masked_arrays)
    for block in first:
        total = block.copy()
        for stream in streams:
            total += next(stream)
        yield masker.apply(total)
