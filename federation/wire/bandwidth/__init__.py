"""Keeps an edge's transfers within the bandwidth that its owner grants.

The agent, the gate and the process that fetches packages each connect to the hub themselves. Under a limit,
each of them passes its connections through a relay of its own, and all relays take turns from one schedule::

    gRPC --- Unix socket --- relay === TCP, a few packets at a time === hub
                               |
                         the agent's schedule

Pacing happens below TLS and gRPC, whose chunks and windows would hold the mean rate but fill the link's
queue. A relay asks for a turn only when it has bytes in hand, so a reply that the gate holds back until its
tick has no effect on other connections. The agent's session uses no relay.
Without a limit, none of this runs.

One relay for the whole edge would need the gate's address checks and the proxy's login a second time, and
would be an open way out for other pods. The aggregator learns the limit, because it must send shorter chunks
so that its pings are not delayed. The deadline that it advises assumes 70 % of a download limit, because
downloads reached 72 to 81 % at a round trip of 600 ms.

- `rates`: the limit as owners write it, and the sizes and times that follow from it.
- `announcement`: tells an aggregator the limit.
- `throttling`: the limit with the address of the schedule.
- `schedule`: hands out the turns.
- `relay`: copies the bytes.
"""
