"""Builds Envoy's configuration: a bootstrap that never changes, and the routes. Pure.

    coordinator.TD                      the control listener
    TRAINING.NAMESPACE.aggregator.TD    that training's aggregator
    any other name, with Hanse's ALPN   an outer connection; the TLS inside it is forwarded by this table
    any other TLS connection            the enrollment listener

Envoy reads the server name that a TLS client sends, and does not decrypt the connection. Each route is a
separate filter chain, because an unchanged chain keeps its connections when others are added or removed.

Of an outer connection (`federation.trust.outer_tls`), Envoy decrypts only the outer layer. It passes the
content to an internal listener with the same routes. That listener unwraps nothing, so that one connection
cannot occupy many places.

Source: Envoy's API v3 (config/listener, config/cluster, filters/network/tcp_proxy, listener/tls_inspector).
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

from federation.wire.network import addresses, cloud_metadata

BOOTSTRAP = "envoy.json"
LISTENERS = "listeners.json"
CLUSTERS = "clusters.json"

CONNECT_SECONDS = 5
"""All destinations are in the same cluster."""

HELLO_SECONDS = 10
"""How long a client may take to send its TLS server name."""

MAXIMUM_CONNECTIONS = 10_000
"""The limit for all connections. Each costs Envoy about 100 KiB if it is slow, and its container has enough
memory for that.
"""

MAXIMUM_OUTER = 2_000
"""The limit for outer connections among them. Each costs about 280 KiB if it is slow."""

MAXIMUM_ENROLLING = 64
"""Every client can connect to the enrollment listener. Joining takes only a moment, so this limit stops a
flood.
"""

BUFFER_BYTES = 64 * 1024
"""How many bytes wait for a slow reader, in each direction. With 1 MiB a transfer would be less than a tenth
faster, but a few hundred slow edges would need 256 MiB.
"""

IDLE_SECONDS = 300
"""gRPC sends pings every 20 s, also while a client trains. A connection that is silent for this long is dead,
or takes the place of others, such as a peer that never closes its side of an ended connection.
"""

ENROLLING_IDLE_SECONDS = 20
"""The same for connections to the enrollment listener."""

KEEPALIVE_SECONDS = 60
"""Detects a dead peer on an idle stream. gRPC's own pings keep a NAT's mapping alive."""

_UNWRAPPED = "unwrapped"
"""The name of the internal listener, and of the cluster that leads to it."""

_TYPE = "type.googleapis.com/envoy."
_NAME = re.compile(r"[a-z0-9]([-a-z0-9.]*[a-z0-9])?")
_ADDRESS = re.compile(r"(\[[0-9a-f:.]{2,45}\]|[0-9.]{7,15}):([0-9]{1,5})")


class InvalidRoute(ValueError):
    """The router rejects a route. The text has the cause."""


@dataclasses.dataclass(frozen=True, slots=True)
class Address:
    """An IP address and a port."""

    ip: str
    port: int


@dataclasses.dataclass(frozen=True, slots=True)
class Routes:
    """All destinations of the router.

    aggregators: by server name.
    """

    control_name: str
    control: Address
    enrollment: Address
    aggregators: Mapping[str, Address] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True, slots=True)
class OuterCertificate:
    """The certificate of outer connections with its key, in PEM. No peer trusts it."""

    certificate: str
    key: str


def address(text: str, *, port: int | None = None, own_host: bool = False) -> Address:
    """Parse an aggregator's address, IP:PORT. The aggregator runs an app's code, so the address is not
    trusted.

    port: the only allowed port; None for any.
    own_host: whether the router's own host is allowed.

    Raises: InvalidRoute for a name, an address that cannot be a pod's, or another port.
    """
    match = _ADDRESS.fullmatch(text)
    try:
        if match is None:
            raise ValueError("want an IP address and a port")
        ip, number = addresses.ip(match[1].strip("[]")), int(match[2])
    except ValueError as error:
        raise InvalidRoute(f"address {text[:80]!r}: {error}") from error
    if cloud_metadata.is_no_peer(ip) or (ip.is_loopback and not own_host):
        raise InvalidRoute(f"address {text[:80]!r}: is not the address of a pod")
    if not 0 < number < 65_536 or port not in (None, number):
        raise InvalidRoute(f"address {text[:80]!r}: want port {port or '1 to 65535'}")
    return Address(str(ip), number)


def bootstrap(directory: str) -> dict[str, Any]:
    """Return Envoy's bootstrap. It reads the rest from two files in a directory, again whenever one is
    replaced by renaming. There is no administration port.
    """
    return {
        "node": {"id": "door", "cluster": "hanse"},
        "dynamic_resources": {
            "cds_config": _file(f"{directory}/{CLUSTERS}"),
            "lds_config": _file(f"{directory}/{LISTENERS}"),
        },
        "bootstrap_extensions": [
            {
                "name": "envoy.bootstrap.internal_listener",
                "typed_config": {
                    "@type": f"{_TYPE}extensions.bootstrap.internal_listener.v3.InternalListener",
                    "buffer_size_kb": BUFFER_BYTES // 1024,
                },
            }
        ],
        "overload_manager": {
            "resource_monitors": [
                {
                    "name": "envoy.resource_monitors.global_downstream_max_connections",
                    "typed_config": {
                        "@type": f"{_TYPE}extensions.resource_monitors.downstream_connections.v3."
                        "DownstreamConnectionsConfig",
                        "max_active_downstream_connections": MAXIMUM_CONNECTIONS,
                    },
                }
            ]
        },
    }


def closed() -> tuple[dict[str, Any], dict[str, Any]]:
    """Return (clusters, listeners) for a router that does not listen, because this hub is not the leader."""
    return _resources([]), _resources([])


def opened(listen: Address, routes: Routes, outer: OuterCertificate) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return (clusters, listeners) for an active router. Equal routes give equal documents.

    Raises: InvalidRoute for a name that cannot be in a certificate of the federation.
    """
    named = {routes.control_name: routes.control, **dict(sorted(routes.aggregators.items()))}
    for name in named:
        if not _NAME.fullmatch(name) or len(name) > 253:
            raise InvalidRoute(f"server name {name[:80]!r}: want a DNS name in lower case")
    clusters = [_cluster("enrollment", routes.enrollment, MAXIMUM_ENROLLING)]
    chains = []
    for name, to in named.items():
        clusters.append(_cluster(name, to, MAXIMUM_CONNECTIONS))
        chains.append(
            _chain(name, {"server_names": [name], "transport_protocol": "tls"}, [_proxy(name, IDLE_SECONDS)])
        )
    limited = [_limit(MAXIMUM_ENROLLING), _proxy("enrollment", ENROLLING_IDLE_SECONDS)]
    chains.append(_chain("enrollment", {"transport_protocol": "tls"}, limited))
    listeners = [_listener(listen, [*chains, _outer_chain(outer)]), _internal_listener(chains)]
    return _resources([*clusters, _cluster(_UNWRAPPED, None, MAXIMUM_OUTER)]), _resources(listeners)


def text(document: Mapping[str, Any]) -> bytes:
    """Return the content of a document's file."""
    return json.dumps(document, indent=1, sort_keys=True).encode()


def _file(path: str) -> dict[str, Any]:
    return {"resource_api_version": "V3", "path_config_source": {"path": path}}


def _resources(entries: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    version = hashlib.sha256(json.dumps(entries, sort_keys=True).encode()).hexdigest()[:16]
    return {"version_info": version, "resources": list(entries)}


def _socket(to: Address) -> dict[str, Any]:
    return {"socket_address": {"address": to.ip, "port_value": to.port}}


def _cluster(name: str, to: Address | None, maximum: int) -> dict[str, Any]:
    """to: None for the internal listener of this name."""
    place = {"envoy_internal_address": {"server_listener_name": name}} if to is None else _socket(to)
    cluster = {
        "@type": f"{_TYPE}config.cluster.v3.Cluster",
        "name": name,
        "type": "STATIC",
        "connect_timeout": f"{CONNECT_SECONDS}s",
        "per_connection_buffer_limit_bytes": BUFFER_BYTES,
        "circuit_breakers": {"thresholds": [{"max_connections": maximum, "max_pending_requests": maximum}]},
        "load_assignment": {
            "cluster_name": name,
            "endpoints": [{"lb_endpoints": [{"endpoint": {"address": place}}]}],
        },
    }
    if to is not None:
        cluster["upstream_connection_options"] = {"tcp_keepalive": {"keepalive_time": KEEPALIVE_SECONDS}}
    return cluster


def _inspecting_listener(name: str, chains: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    return {
        "@type": f"{_TYPE}config.listener.v3.Listener",
        "name": name,
        "per_connection_buffer_limit_bytes": BUFFER_BYTES,
        "listener_filters": [
            {
                "name": "envoy.filters.listener.tls_inspector",
                "typed_config": {
                    "@type": f"{_TYPE}extensions.filters.listener.tls_inspector.v3.TlsInspector"
                },
            }
        ],
        "listener_filters_timeout": f"{HELLO_SECONDS}s",
        "filter_chains": list(chains),
    }


def _internal_listener(chains: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    return _inspecting_listener(_UNWRAPPED, chains) | {"internal_listener": {}}


def _listener(listen: Address, chains: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    return _inspecting_listener("door", chains) | {
        "address": {
            "socket_address": {**_socket(listen)["socket_address"], "ipv4_compat": listen.ip == "::"}
        },
        "socket_options": [
            {"description": "SO_KEEPALIVE", "level": 1, "name": 9, "int_value": 1},
            {"description": "TCP_KEEPIDLE", "level": 6, "name": 4, "int_value": KEEPALIVE_SECONDS},
        ],
    }


def _outer_chain(outer: OuterCertificate) -> dict[str, Any]:
    protocols = [addresses.OUTER_TLS_PROTOCOL]
    match = {"transport_protocol": "tls", "application_protocols": protocols}
    certificate = {
        "certificate_chain": {"inline_string": outer.certificate},
        "private_key": {"inline_string": outer.key},
    }
    return _chain("outer", match, [_proxy(_UNWRAPPED, IDLE_SECONDS)]) | {
        "transport_socket_connect_timeout": f"{HELLO_SECONDS}s",
        "transport_socket": {
            "name": "envoy.transport_sockets.tls",
            "typed_config": {
                "@type": f"{_TYPE}extensions.transport_sockets.tls.v3.DownstreamTlsContext",
                "common_tls_context": {
                    "tls_params": {"tls_minimum_protocol_version": "TLSv1_3"},
                    "tls_certificates": [certificate],
                    "alpn_protocols": protocols,
                },
            },
        },
    }


def _chain(name: str, match: Mapping[str, Any], filters: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    return {"name": name, "filter_chain_match": dict(match), "filters": list(filters)}


def _proxy(cluster: str, idle_seconds: int) -> dict[str, Any]:
    return {
        "name": "envoy.filters.network.tcp_proxy",
        "typed_config": {
            "@type": f"{_TYPE}extensions.filters.network.tcp_proxy.v3.TcpProxy",
            "stat_prefix": "door",
            "cluster": cluster,
            "idle_timeout": f"{idle_seconds}s",
        },
    }


def _limit(connections: int) -> dict[str, Any]:
    return {
        "name": "envoy.filters.network.connection_limit",
        "typed_config": {
            "@type": f"{_TYPE}extensions.filters.network.connection_limit.v3.ConnectionLimit",
            "stat_prefix": "enrollment",
            "max_connections": connections,
        },
    }
