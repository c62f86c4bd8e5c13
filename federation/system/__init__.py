"""What every process of Hanse needs from the operating system, and the `version` of Hanse.

`durable` writes files atomically, `scratch` makes temporary directories, and `backoff` computes delays
between attempts. `interpreter` builds the commands of Python processes, `forks` starts them quickly from a
`forkserver`, and `parent_death` ends them with their parent. `fork_signals` keeps signal handlers from forks.
`operating_system` has what differs between Linux and macOS, and `releases` decides which versions work
together.
"""
