"""The sessions that the planner of an aggregator's workloads asks."""


class Sessions:
    """Remembers who is expected, and since when."""

    def __init__(self) -> None:
        self.expected: dict[str, float | None] = {}

    def expect(self, uid: str, namespace: str, name: str, since: float | None = None) -> None:
        self.expected[uid] = since

    def expect_again(self, uid: str) -> None:
        self.expected[uid] = None

    def forget(self, uid: str) -> None:
        self.expected.pop(uid, None)

    async def drained(self, uid: str, timeout_seconds: float) -> None:
        return
