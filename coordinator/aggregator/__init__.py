"""The aggregator: one process for each training. It runs the ServerApp and exchanges messages with clients.

An update passes through its packages in this order:

1. `exchange`: the gRPC streams with the clients.
2. `updates`: receives replies, writes their arrays to disk, and checks them. An update is refused here.
3. `rounds`: the round state machine, pure. It decides when a round has enough replies, and what to send.
4. `serverapp`: the Grid that the ServerApp uses, its metrics, and the stored model.
5. `journal`: a durable record of the ServerApp's calls and their replies, from which a restarted aggregator
   resumes.
6. `recording`: the history of all rounds, for `hanse ui`, metrics and trackers.

With secure aggregation, `masked` is between `serverapp` and `rounds`. `confidential` attests the process.
`client_ledger` remembers each client's attempts and state marks, and `state_losses` judges those.
`past` opens the journal, `app_loader` loads the ServerApp, `app_run` runs it, `result_keeping` stores its
model, and `exits` ends the process. `aggregations` and `hosts` have what differs with masks and in a
confidential guest.
`service` runs the event loop, and `endings` words the result. `sizing` checks sizes before each round.
`packages` keeps the wheels and files that an app brings, and sends them to the edges.

Start reading in `app`, which connects these parts, and `driver`, which carries out what `rounds` decides.
"""
