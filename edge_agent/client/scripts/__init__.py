"""Lets a restarted Flower script continue where it was, although it has no `context.state`.

A script is a program that prepares its data and its model, and then calls `start_client`. Everything before
that call is its *load*. Its state is wherever its author put it: in `self.round`, in a global optimizer, or
in a checkpoint file.

A restarted client has to run the load again. Hanse gives that load the same files and random numbers as the
previous one, and afterwards puts back what the messages since then have changed. It finds those changes by
comparing the state before and after each message, and never by analyzing the script's source.

- `variables` keeps the script's variables, with the help of `library_state` and `large_values`.
- `files` keeps the files in its directory, with the help of `listings`, `copies` and `arranging`.
- `environment` keeps its environment variables.
- `rehearsal` restarts a script before its first message, to see whether it can stop when idle.

State that a restart cannot restore is *lost*, which can stop a training. State is instead *dropped* when the
owner has changed the dataset, because it may contain withdrawn rows. That is reported, but stops nothing.

`client.startup` calls these modules around the load, and `restarts` calls them around each message.
"""
