"""The client: the process beside the data. It loads a ClientApp once and answers the aggregator's messages.

A message passes through these modules in order:

1. `link` receives it from the aggregator, on a separate thread.
2. `message_handler` checks whether an earlier process has already answered it.
3. `worker` calls the ClientApp on the main thread. `error_texts` and `reply_check` keep accidents out of
   its reply.
4. `saved_generators` saves the app's random generators, and `saved_state` the reply and the app's state, so
   that a crash loses none of them. `directory_sync` syncs the files that the app has changed.
5. `link` sends the reply until the aggregator confirms it.

`startup` opens the saved state, and has `loading` import the app. With `spec.client.processes`, `ranks` runs
it in other processes. `scripts` keeps the state of a Flower script.

Start reading in `app`, which connects these parts.
"""
