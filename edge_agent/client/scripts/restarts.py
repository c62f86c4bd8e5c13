"""Saves and restores a script's state around each message, and reports what a restart has not restored."""

from __future__ import annotations

from flwr.app import Context, Message

from edge_agent.client import shutdown, startup
from edge_agent.client.connection import link
from edge_agent.client.scripts import environment, rehearsal
from edge_agent.client.state import saved_generators
from federation.api.statuses import ending_words
from federation.telemetry import logs
from federation.telemetry.log_reasons import LogReason

log = logs.get_logger(__name__)


def keep_state(
    app: shutdown.App, loaded: startup.LoadedApp, exchange: link.ExchangeLink, data_revision: int
) -> shutdown.App:
    """Wrap the app so that its variables, files and environment are kept in `context.state`."""
    script_variables, script_files = loaded.script_variables, loaded.script_files
    assert script_variables is not None
    assert script_files is not None
    assert loaded.generators is not None
    script_variables.is_incomplete = bool(loaded.generators.unrestored)
    script_variables.has_lost_work = bool(set(loaded.generators.unrestored) - {saved_generators.UNREADABLE})
    script_environment = environment.ScriptEnvironment(data_revision)
    app = script_variables.around(app, exchange.report_lost_state, exchange.report_unsaved_variables)
    logged: set[str] = set()

    def report() -> None:
        """Tell the aggregator after each message, because a restarted one has forgotten earlier reports."""
        dropped = (*script_files.dropped, *script_environment.dropped)
        lost = {*script_files.lost, *(f"{part}, because the data have changed" for part in dropped)}
        if names := ", ".join(sorted(lost - logged)):
            log.warning("not restored after the restart", reason=LogReason.NOT_RESTORED, name=names)
        doubts = script_variables.differing | ({"its open logs"} if script_files.has_restored else set())
        if names := ", ".join(sorted(doubts - logged)):
            log.info("script restarted", name=names, detail=ending_words.SCRIPT_RESTARTED)
        logged.update(lost, doubts)
        if lost:
            exchange.report_lost_state(has_lost_work=bool(script_files.lost))
        elif doubts:
            exchange.report_restarted_script()
        if script_files.obstacle:
            exchange.report_obstacle(script_files.obstacle)

    def call(message: Message, context: Context) -> object:
        script_files.begin(context.state)
        script_environment.begin(context.state)
        try:
            return app(message, context)
        finally:
            script_environment.save(context.state)
            script_files.save(context.state, script_variables.lost())
            report()

    if obstacle := (rehearsal.OBSTACLE if loaded.rehearsal.has_failed else script_files.obstacle):
        exchange.report_obstacle(obstacle)
    return call
