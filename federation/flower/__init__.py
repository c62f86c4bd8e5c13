"""Everything that depends on Flower's internals. Other code uses only Flower's public modules.

- `messages`, `arrays`: convert Flower messages to the wire format and back.
- `host`: runs a ServerApp or ClientApp in this process.
- `scripts`: makes both of scripts that call `start_server`, `start_client` or `start_simulation`.
- `script_seeds`: lets all copies of such a script draw alike.
- `batches`: lets Flower's loop wait for each phase of a round, and get its replies in a fixed order.
- `older_clients`: lets a NumPyClient answer today's strategies.
- `randomness`, `noise_sources`, `secret_seeds`, `seed_probes`: keep privacy noise secret.
- `internals`: lists the private names and the patches. `self_test` and `behavior_checks` try them on an
  untested Flower, `compatibility` decides what follows, and `barriers` refuses the apps that are affected.
- `watch`: reports a strategy's results to an observer.
- `kept_rounds`, `checkpoints`, `object_state`, `torch_state`, `outside_state`: resume from a snapshot.

All code of Hanse that imports flwr imports this package first. It disables Flower's telemetry: flwr reads the
variable once, when it is imported. Child processes inherit the setting.
"""

import os

os.environ["FLWR_TELEMETRY_ENABLED"] = "0"
