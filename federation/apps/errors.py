"""The errors that a Flower app can have before it runs.

Callers can catch `AppError` and show its text, which is one sentence that names the file, key or module at
fault. The text of an exception leaves an edge only if it is a `ShareableError`, or if the owner allows that.
"""

from federation.api import user_errors


class ShareableError(Exception):
    """Marks an exception whose text is one of Hanse's own sentences, which quote no data."""

    @property
    def shared_text(self) -> str:
        """What the hub may read."""
        return str(self)


class ShareableValueError(ShareableError, ValueError):
    """The data or a call do not fit the training's settings."""


class AppError(ShareableError, user_errors.Refused):
    """The app cannot be used. The text says what to change."""


class NoAppDirectory(AppError):
    """The path is not a readable directory."""


class NoProject(AppError):
    """The directory has no `pyproject.toml`."""


class InvalidProject(AppError):
    """`pyproject.toml` is not TOML, or its Flower tables have an invalid structure."""


class NoComponents(AppError):
    """`pyproject.toml` names neither a ServerApp nor a ClientApp."""


class NoSuchComponent(AppError):
    """`pyproject.toml` does not name the requested component."""


class NoServerApp(AppError):
    """Neither the app nor the training's strategy provides a ServerApp."""


class TwoServerApps(AppError):
    """Both the app and the training's strategy provide a ServerApp."""


class UnknownKey(AppError):
    """An override of the run config has a key that the app does not have."""


class MismatchedType(AppError):
    """An override of the run config has another kind of value than the app's default."""


class NotForPrivateData(AppError):
    """A setting is on that the app lists in `[tool.hanse.not-private]`, and the dataset is private."""


class InvalidBundle(AppError):
    """The archive is damaged, unsafe to unpack, or not a Flower app."""


class BundleTooLarge(AppError):
    """The app's files exceed the limit of a bundle."""


class UnusableSignature(AppError):
    """A file with a signature or a key cannot be used."""


class InvalidLock(AppError):
    """The app's `pylock.toml` is damaged, or exceeds a limit."""


class UnfitLock(AppError):
    """The app's lock has no wheels for this Python or architecture."""


class UnfitFlower(AppError):
    """The app uses a part of Flower that does not work in the version on which it runs."""


class InvalidBlob(AppError):
    """A wheel or a declared file is missing, has another hash than the lock says, or is unsafe to unpack."""


class NoResult(ShareableValueError):
    """A ServerApp raises this to end its training with one sentence for the user, and without a traceback."""
