"""How clients and gates call the service Exchange."""

from federation.wire import limits
from federation.wire.network import keepalive

READ_BUFFER_OPTION = ("grpc.experimental.tcp_max_read_buffer_size", 128 * 1024)
"""By default, gRPC keeps a buffer as long as the longest chunk for each connection, even while it is idle."""

CHANNEL_OPTIONS = (
    READ_BUFFER_OPTION,
    ("grpc.max_receive_message_length", limits.MAX_FRAME_BYTES),
    ("grpc.max_send_message_length", limits.MAX_FRAME_BYTES),
    *keepalive.options(20, 10),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),
)
"""A half-open connection is detected within half a minute, because NATs drop idle connections silently."""

METHOD = "/hanse.v1.Exchange/Session"
ATTEST = "/hanse.v1.Exchange/Attest"
INTRODUCE = "/hanse.v1.Exchange/Introduce"
