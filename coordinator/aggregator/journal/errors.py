"""The reasons why a journal cannot be used. Messages are parts of a sentence for the status."""

from __future__ import annotations


class JournalUnusableError(Exception):
    """The journal cannot be read or written now. Its content is kept."""


class DiskFullError(JournalUnusableError):
    """The disk is full. The data is still to be written."""


class JournalObsoleteError(JournalUnusableError):
    """This training can never use the journal, so a new one may replace it."""


class JournalDamagedError(JournalUnusableError):
    """Durable bytes have changed or are missing. All files are kept, so that users can restore them."""


class JournalOfAnotherAppError(JournalUnusableError):
    """The journal belongs to this training, but to another version of its app. It is kept."""


class JournalGoneError(JournalUnusableError):
    """The journal lacks the rounds from which a retry was to continue."""


class JournalEndedError(JournalUnusableError):
    """The training has ended, and its hub had confirmed that. recorded_end: see `schema.END`."""

    def __init__(self, recorded_end: str) -> None:
        super().__init__("the training was over, and its replies are gone")
        self.recorded_end = recorded_end
