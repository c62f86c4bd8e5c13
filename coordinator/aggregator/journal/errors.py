"""The reasons why a journal cannot be used. Messages are parts of a sentence for the status."""

from __future__ import annotations


class JournalUnusable(Exception):
    """The journal cannot be read or written now. Its content is kept."""


class DiskFull(JournalUnusable):
    """The disk is full. The data is still to be written."""


class JournalObsolete(JournalUnusable):
    """This training can never use the journal, so a new one may replace it."""


class JournalDamaged(JournalUnusable):
    """Durable bytes have changed or are missing. All files are kept, so that users can restore them."""


class JournalOfAnotherApp(JournalUnusable):
    """The journal belongs to this training, but to another version of its app. It is kept."""


class JournalGoneError(JournalUnusable):
    """The journal lacks the rounds from which a retry was to continue."""
