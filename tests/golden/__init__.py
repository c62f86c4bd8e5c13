"""What earlier releases have stored, and tests that today's code opens all of it.

Each archive in `releases` is named VERSION-SUBJECT, and holds what that release's own code wrote from
synthetic data. `0.1.0-first` is the commit `b8a3235`, and `tests/fakes/earlier_releases.py` has the commits
of the other versions. The keys in the archives protect nothing.

A sample was made in an empty directory below /tmp/sample, with a `git archive` of its commit on PYTHONPATH.
The archive includes its inputs and the script that made it, `made-by.sh` or `made-by.py`, and omits bytecode.
The state below `run` also omits certificates and random generators, and the path of Python in the status of a
standalone edge is replaced. There are three kinds of script:

- The release's CLI simulates, signs or locks the project `tiny`. In round N, its edges north and south add N
  and 3 N to two weights, where N is a count in each client's state. Its loss is 1 / (the sum of the weights).
- A few lines call the release's writer of one format.
- The release's own tests run with the plugin `recorder.py`, which saves the Kubernetes objects that the
  release's product code writes. These are the `objects` archives.

Never make a sample again, and never with today's code. When a release adds a format, add a sample of it, a
row to `samples.FORMATS`, and a test whose expected values come from the inputs or from that release.
"""
