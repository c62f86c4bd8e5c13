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

- `rates`: the limit as owners write it, and the sizes and times that follow from it.
- `announcement`: tells an aggregator the limit.
- `throttling`: the limit with the address of the schedule.
- `schedule`: hands out the turns.
- `relay`: copies the bytes.
"""
