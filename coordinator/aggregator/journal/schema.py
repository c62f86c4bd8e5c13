"""The files of a journal, the tables of its index, and the names of its facts.

    journal.sqlite      one row per call or reply, in order, each with a checksum
    arrays/segment-N    the arrays of replies
    committed           the number of a durable row
    unfinished/         how far large replies have arrived

On a cluster they are in `.journals/UID` on the claim of the training's models. Unknown fields of an entry are
ignored. A journal of a later format is left as it is, and its training waits.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping

FORMATS = (1, 2, 3, 4, 5)
"""The formats that this version reads. A new journal has the first format, which the previous version can
read too. Its first snapshot changes it to the second, and a snapshot of an app's own loop to the third.
A snapshot with files or with objects of torch changes it to the fourth, and one with the further
kinds of `federation/flower/further_kinds.py` to the fifth.
"""

INDEX = "journal.sqlite"
ARRAYS = "arrays"
UNFINISHED = "unfinished"
COMMITTED = "committed"
"""The file with the number of a durable entry, in 8 bytes. SQLite takes a damaged page of its log for the
log's end, and only this number reveals that entries are missing. It may be too low, but never too high.
"""

TABLES = (
    "create table facts (name text primary key, value text not null) strict",
    """create table entries (
    number integer primary key, line text not null, attachment blob not null, checksum integer not null
) strict""",
)

PREFIX = "prefix"
"""The fact with the prefix of message ids. It changes when entries are discarded."""

PREFIXES = "prefixes"
"""The fact with the prefix of each process, and the last number that is valid with it."""

CLIENT = "client-"
"""The beginning of the name of a client's fact, before its node id. See `client_ledger`."""

READING = "reading-"
"""The beginning of the names of facts that no command shows, because an app may seed its noise with one,
or because they are binary. Journals of 0.9.0 also have the times and UUIDs that their ServerApp read, which
are kept but not used.
"""

SEED = f"{READING}seed:"
"""The beginning of the name of a seed that the ServerApp has chosen. See `resume.recorded_seeds`."""

ROUNDS = "rounds"
"""The fact with the number of rounds, if the manifest may still increase it."""

DIVERGED = "diverged"
"""The fact with the first call that the app did not repeat after a restart."""

STAMPS = f"{READING}stamps"
"""The fact with the stamped texts of the configs that the app has sent. See `resume.kept_stamps`."""

STOPS_AT_LOSS = "stops-at-loss"
"""The fact that is empty if the run began under 0.12.0, where a client's lost state ended nothing."""

FIRST_VERSION = "first-version"
OLDEST_CLIENT_VERSION = "oldest-client-version"
"""The facts with the version of Hanse under which the run began, and with that of its oldest first client."""

SPARE = "spare-"
"""The beginning of the name of the fact that locates a start's spare snapshot. See `spares`."""

NOTE = "note-"
"""The beginning of the name of a fact about what a restart has changed. See `resume.restart_notes`."""

UNCHECKED = "unchecked-"
"""The beginning of the name of a sentence about what the checks of updates have skipped."""

REPLAY_RAISED = "replay-raised"
"""The fact with the place at which the app failed in the last replay, until a replay succeeds."""

NOISE_SECRET = "noise-secret"  # noqa: S105  (the name of the fact)
"""The fact from which privacy noise is derived. `reader` omits it, so that no command can show it."""

PUBLIC_SEED = "public-seed"
"""The fact with the seed of the ServerApp's global generators, if the run config has a `seed`."""

PLAIN_IDS = "plain-ids"
"""The fact with the number of ids of a masked training from before its replies had placeholders."""

RETRY = "retry"
"""The fact with the last `spec.retry` for which the failed phase was opened again."""

UNSENT = "unsent"
"""The fact with the id of a batch that had too few clusters, so that none of its messages was sent."""

ATTEMPT = "masked-attempt"
"""The fact with the attempt of secure aggregation in which the training failed. See `masked_attempts`."""

RETRIED_ATTEMPT = "retried-attempt"
"""The same at the time of the last retry."""

DISCARDED_IDS = "discarded-ids"
"""The fact with the messages that the last retry has removed, separated by spaces."""

REPEATED_WORK = "repeated-work"
"""The fact that some retry has asked again for a reply that an app may have computed before."""

DROPPED = "dropped"
"""The fact with the reason why the arrays of replies were deleted."""

END = f"{READING}end"
"""The fact with the last report of a training whose arrays were deleted. See `recorded_end`."""

CUT = "cut"
"""The fact with the damage that an older release had begun to repair."""

IDENTITY = "identity"
"""The fact with the result of `identity`. Without it, a damaged uid would look like another training's."""


def identity(facts: Mapping[str, str]) -> str:
    """Return the digest of the facts that identify a journal's training."""
    text = "\0".join(f"{name}={facts[name]}" for name in ("app", "training", "uid") if name in facts)
    return hashlib.sha256(text.encode()).hexdigest()
