"""Connects the ServerApp and the clients with the round state machine, and carries out its decisions.

The ServerApp runs on its own threads, and the clients' sessions run on an event loop:

    app's threads            event loop
    AppHandle  ── calls ──>  Driver  ── events ──>  RoundMachine (pure)
        ^                    │ ^  ^───instructions──────┘
        └───── Mailbox <─────┘ └── the clients' sessions, the coordinator, the timer

One batch takes these steps:

1. The app passes it to `AppHandle.push`, and waits. The driver keeps its bytes, and tells the machine.
2. The machine says SendMessage for each connected client, and `ClientLinks` queues the message.
3. A session calls `Driver.on_reply`. The machine says SettleMessage, and `OpenMessages` writes the reply to
   the journal. Only when that is durable does the client get its confirmation.
4. The machine says CloseBatch, and the app gets the results from the `Mailbox`.

- `core` has the driver. Start reading there. `app_handle` is all that the app's threads may call.
- `mailbox` passes results and the training's end to those threads.
- `open_messages` holds messages until they have a result, and `stragglers` those whose round has ended.
- `client_links` has the sessions, and `state_checks` compares the clients' state with the journal.
- `round_clock` has the machine's time and timer. `admission` holds clients back during a replay.
- `payloads` defines what these parts pass to each other.
"""
