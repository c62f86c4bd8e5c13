"""The client: the process beside the data. It loads a ClientApp once and answers the aggregator's messages.

A message passes through these modules in order:

1. `connection/link` receives it from the aggregator, on a separate thread.
2. `message_handler` checks whether an earlier process has already answered it.
3. `worker` calls the ClientApp on the main thread, and `replies` keeps accidents out of its reply.
4. `state` saves the reply, the app's state, its random generators and its files, so that a crash loses none.
5. `connection/link` sends the reply until the aggregator confirms it.

`startup` opens the saved state, and has `loading` import the app. With `spec.client.processes`, `ranks` runs
it in other processes. `scripts` keeps the state of a Flower script. `local_results` stores what stays at the
edge, and `health` ends a client that cannot go on.

Start reading in `app`, which connects these parts.
"""
