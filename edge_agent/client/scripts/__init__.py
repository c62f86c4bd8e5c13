"""Lets a restarted Flower script continue where it was, although it has no `context.state`.

A restarted client runs the beginning of its script again. So every load sees the same files and random
numbers, and afterwards Hanse puts back what messages have changed. Nothing is predicted from the source.

- `variables` keeps the script's variables, with the help of `library_state` and `large_values`.
- `files` keeps the files in its directory, with the help of `listings`, `copies` and `arranging`.
- `environment` keeps its environment variables.
- `losses` judges what could not be restored.
- `rehearsal` restarts a script before its first message, to see whether it can stop when idle.

`client.startup` calls these parts around the load, and `restarts` around each message.
"""
