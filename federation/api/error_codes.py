"""The codes of error replies, as ServerApps, journals and peers read them.

The numbers are Flower's. Flower 1.43 removed 3, 4 and 8, because its SuperLink no longer creates error
replies. Hanse still does, so that an app learns why a reply is missing.
"""

from typing import Final

APP_RAISED: Final = 2
"""The reason has the exception's type and text."""

MESSAGE_EXPIRED: Final = 3

REPLY_REFUSED: Final = 4
"""The node has answered, but its reply is not acceptable."""

NODE_UNAVAILABLE: Final = 5

APP_CRASHED: Final = 8
"""The client's process has died."""
