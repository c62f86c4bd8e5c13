"""The order in which the app's thread learns of a training's end."""

from coordinator.aggregator.driver import mailbox
from coordinator.aggregator.rounds import events
from tests.fakes import exchange

driving = exchange.driving


def test_the_reason_of_an_end_is_known_before_the_app_wakes(driving: exchange.Driving) -> None:
    """Otherwise an exception in the app's `finally` would turn a suspension into a failure."""
    driver, replies, known_ends = driving.driver, mailbox.Replies(), []
    replies.add_done_callback(lambda _: known_ends.append(driver.mailbox.early_end))
    driver.mailbox.add_waiter("batch", replies)
    message = events.Outgoing("m.1", exchange.node("zurich"), expires_at=60.0)
    driving.join("zurich")

    driving.on_loop(
        lambda: driver.handle(events.BatchPushed("batch", events.Kind.TRAIN, (message,), None, True, 0.0))
    )
    driving.on_loop(lambda: driver.handle(events.StopAsked("Suspended", "the training is suspended")))

    assert [end and end.reason for end in known_ends] == ["Suspended"]
