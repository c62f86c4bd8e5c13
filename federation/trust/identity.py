"""The four kinds of identity in a federation, as SPIFFE IDs.

An identity is only a name. `authorisation` decides what it may do.

    coordinator   spiffe://TD/coordinator
    edge agent    spiffe://TD/cluster/NAME
    aggregator    spiffe://TD/aggregator/NAMESPACE/NAME
    client        spiffe://TD/cluster/NAME/training/NAMESPACE/NAME/dataset/DATASET

Invariant: `parse(identity.uri) == identity`, and `parse(uri).uri == uri` for each valid URI.
Source: SPIFFE ID and X.509-SVID specifications; names are DNS labels (RFC 1123) as in Kubernetes.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, fields
from typing import ClassVar, Literal, TypeAlias

# A DNS label: a valid Kubernetes namespace, and short enough to be part of a host name.
_LABEL = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?")

# These limits keep an identity with the longest names below the 2048 bytes of a SPIFFE ID, and the
# aggregator's host name (one word and two labels before the trust domain) below the 253 characters of a DNS
# name.
MAXIMUM_LABEL_LENGTH = 63
MAXIMUM_TRUST_DOMAIN_LENGTH = 253 - 2 * (MAXIMUM_LABEL_LENGTH + 1) - len("aggregator.")

Kind: TypeAlias = Literal["coordinator", "cluster", "aggregator", "client"]


class InvalidIdentity(ValueError):
    """A URI or a name that is not a valid identity."""


def is_label(text: str) -> bool:
    """Return whether `text` is a DNS label: 1 to 63 of a-z, 0-9 and -, not beginning or ending with -."""
    return _LABEL.fullmatch(text) is not None


def check_trust_domain(text: str) -> str:
    """Return `text` if it is a trust domain (dot-separated DNS labels, at most 114 characters).

    Raises: InvalidIdentity.
    """
    if len(text) > MAXIMUM_TRUST_DOMAIN_LENGTH or not all(is_label(part) for part in text.split(".")):
        raise InvalidIdentity(
            f"trust domain {text[:300]!r}: want lower-case DNS labels joined by dots, "
            f"at most {MAXIMUM_TRUST_DOMAIN_LENGTH} characters"
        )
    return text


class _Named:
    """Checks each field when an instance is created, so that every identity is valid."""

    trust_domain: str

    def __post_init__(self) -> None:
        for field in fields(self):  # type: ignore[arg-type]  # each subclass is a dataclass
            value = getattr(self, field.name)
            if field.name == "trust_domain":
                check_trust_domain(value)
            elif not is_label(value):
                raise InvalidIdentity(
                    f"{field.name} {value[:300]!r}: want 1 to {MAXIMUM_LABEL_LENGTH} of a-z, 0-9 and -, "
                    "beginning and ending with a letter or digit"
                )


@dataclass(frozen=True, slots=True)
class CoordinatorIdentity(_Named):
    kind: ClassVar[Kind] = "coordinator"
    trust_domain: str

    @property
    def uri(self) -> str:
        return f"spiffe://{self.trust_domain}/coordinator"

    @property
    def server_name(self) -> str:
        """The DNS name in its server certificate, for clients that connect to it."""
        return f"coordinator.{self.trust_domain}"

    @property
    def enrollment_server_name(self) -> str:
        """The DNS name of its enrollment listener. One address can route to both listeners by name."""
        return f"enrollment.{self.trust_domain}"

    @property
    def server_names(self) -> tuple[str, ...]:
        """All DNS names in its certificate."""
        return (self.server_name, self.enrollment_server_name)


@dataclass(frozen=True, slots=True)
class ClusterIdentity(_Named):
    """An edge cluster, represented by its edge agent."""

    kind: ClassVar[Kind] = "cluster"
    trust_domain: str
    cluster: str

    @property
    def uri(self) -> str:
        return f"spiffe://{self.trust_domain}/cluster/{self.cluster}"


@dataclass(frozen=True, slots=True)
class AggregatorIdentity(_Named):
    """The aggregator of one training. `training` is the training's name in `namespace`."""

    kind: ClassVar[Kind] = "aggregator"
    trust_domain: str
    namespace: str
    training: str

    @property
    def uri(self) -> str:
        return f"spiffe://{self.trust_domain}/aggregator/{self.namespace}/{self.training}"

    @property
    def server_name(self) -> str:
        """The DNS name in its server certificate, for clients that connect to it."""
        return f"{self.training}.{self.namespace}.aggregator.{self.trust_domain}"

    @property
    def server_names(self) -> tuple[str, ...]:
        """All DNS names in its certificate."""
        return (self.server_name,)


@dataclass(frozen=True, slots=True)
class ClientIdentity(_Named):
    """The client process of one training, for one dataset of one cluster."""

    kind: ClassVar[Kind] = "client"
    trust_domain: str
    cluster: str
    namespace: str
    training: str
    dataset: str

    @property
    def uri(self) -> str:
        return (
            f"spiffe://{self.trust_domain}/cluster/{self.cluster}"
            f"/training/{self.namespace}/{self.training}/dataset/{self.dataset}"
        )


Identity: TypeAlias = CoordinatorIdentity | ClusterIdentity | AggregatorIdentity | ClientIdentity


def parse(uri: str) -> Identity:
    """Parse a SPIFFE ID strictly: no port, query, escapes, empty parts or trailing slash.

    Raises: InvalidIdentity.
    """
    scheme = "spiffe://"
    if not uri.startswith(scheme):
        raise InvalidIdentity(f"{uri[:300]!r} is not a SPIFFE ID: it does not begin with {scheme}")
    match uri[len(scheme) :].split("/"):
        case [domain, "coordinator"]:
            return CoordinatorIdentity(domain)
        case [domain, "cluster", cluster]:
            return ClusterIdentity(domain, cluster)
        case [domain, "aggregator", namespace, training]:
            return AggregatorIdentity(domain, namespace, training)
        case [domain, "cluster", cluster, "training", namespace, training, "dataset", dataset]:
            return ClientIdentity(domain, cluster, namespace, training, dataset)
    raise InvalidIdentity(f"{uri[:300]!r} names no coordinator, cluster, aggregator or client")
