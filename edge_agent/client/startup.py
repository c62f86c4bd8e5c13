"""Loads a client's app, and gives it what earlier processes have left: its state, generators and files."""

from __future__ import annotations

import atexit
import contextlib
import gc
from collections.abc import Iterator

from flwr.app import RecordDict
from flwr.clientapp import ClientApp

from edge_agent.client import config as client_config
from edge_agent.client import loading
from edge_agent.client.connection import app_output
from edge_agent.client.ranks import channel, group
from edge_agent.client.scripts import files, rehearsal, variables
from edge_agent.client.state import app_copy, app_generators, directory_sync, saved_generators, saved_state
from federation.api.statuses import reasons
from federation.apps import errors as app_errors
from federation.flower import host, scripts
from federation.system import durable
from federation.telemetry import logs
from federation.wire.messages import state_marks

log = logs.get_logger(__name__)


class StartupError(Exception):
    """The client ends before its first message. reason: for the aggregator; None if a restart may help.

    is_transient: an earlier process has loaded the app. So only the agent learns the reason, and restarts it.
    """

    def __init__(
        self,
        reason: reasons.ClusterReason | None,
        message: str,
        *,
        is_transient: bool = False,
        exit_status: int = 1,
    ) -> None:
        super().__init__(message)
        self.reason, self.is_transient, self.exit_status = reason, is_transient, exit_status


class LoadedApp:
    """An imported app, or the ranks that have imported it. This process is then in the app's directory.

    Args:
        saved: Is opened. None if nothing is saved.
        output: Gets the lines of ranks.

    Raises: StartupError.
    """

    app: ClientApp | group.RankGroup
    run_config: loading.RunConfig
    declared_records: tuple[str, ...]

    def __init__(
        self,
        config: client_config.ClientConfig,
        saved: saved_state.SavedState | None,
        output: app_output.Lines | None,
    ) -> None:
        self._config, self._saved = config, saved
        directory = loading.locate_directory(config)
        self._directory_sync = None if directory is None else directory_sync.DirectorySync(directory)
        self.state: RecordDict | None = None
        self.generators: saved_generators.SavedGenerators | None = None
        self.script_files: files.ScriptFiles | None = None
        self.script_variables: variables.ScriptState | None = None
        with _reporting_disk_faults():
            self.copy = app_copy.AppCopy(config, directory)
        self.rehearsal = rehearsal.Rehearsal(config.state_directory, self.copy, is_wanted=config.rehearses)
        try:
            self._load(output)
            with _reporting_disk_faults():
                self._resume()
        except rehearsal.Restart:
            raise StartupError(None, "the client restarts", exit_status=client_config.REHEARSED) from None

    def sync_files(self) -> bool:
        """Sync the app's directory, and return whether it has changed. Raises: OSError."""
        return self._directory_sync is not None and self._directory_sync.sync()

    def list_reset_variables(self) -> list[str]:
        """Return the module variables of a ClientApp that an earlier process had changed."""
        if self.generators is None or self.script_variables is not None:
            return []
        return [name for name in self.generators.unrestored if state_marks.is_variable_name(name)]

    def finish_script(self) -> None:
        """Run the code after `start_client`."""
        assert isinstance(self.app, scripts.ClientScript)
        try:
            self.app.finish()
        except (Exception, SystemExit):
            log.exception("script failed after the training")

    def _load(self, output: app_output.Lines | None) -> None:
        config = self._config
        try:
            with _reporting_disk_faults(), self._discarding_damage():
                self._prepare_files()
            reference, self.run_config = loading.prepare_app(config)
            if config.processes == 1:
                self.app = loading.import_app(config, reference, self.run_config)
            else:
                self.app = group.RankGroup(channel.Setup(config, reference, self.run_config), output)
                atexit.register(self.app.finish)
                gc.freeze()  # otherwise each collection visits torch's modules, and delays the reply
            self.declared_records = loading.read_declared_records(config)
        except (host.AppNotLoadable, app_errors.AppError) as error:
            log.error("client app not loadable", detail=str(error), exc_info=True)
            description = loading.describe_error(config, error)
            self.rehearsal.on_failed_load()
            with _reporting_disk_faults():
                is_transient = self.copy.discard_after_failed_load() or self.state is not None
            reason = reasons.ClusterReason.APP_NOT_LOADABLE
            raise StartupError(reason, description, is_transient=is_transient) from error

    @contextlib.contextmanager
    def _discarding_damage(self) -> Iterator[None]:
        """Restart as on a new volume, if the training accepts that. The first reply then shows the loss."""
        try:
            yield
        except saved_state.StateLostError as error:
            if not self._config.discards_damaged_state:
                raise
            log.warning("state of the client app discarded", detail=str(error))
            self.copy.discard()
            raise rehearsal.Restart from error

    def _prepare_files(self) -> None:
        """Open the state of an earlier process first, because it says which of a script's files count."""
        self.copy.check()
        if self._saved is None:
            return
        directory = loading.unpack_app(self._config)
        is_script = directory is not None and loading.is_script(self._config, directory)
        if is_script:
            self.rehearsal.before_load()
        if self._saved.exists():
            self.state = self._saved.open()
        if directory is not None and is_script:
            self.script_files = files.ScriptFiles(directory, self._config.data_revision)
            if self.state is not None:
                has_answered_here = self.copy.read_first_load_ns() is not None
                self.script_files.rewind(
                    self.state, is_unused=self.copy.is_unused, must_have_listing=has_answered_here
                )

    def _resume(self) -> None:
        """Raises: StateLostError, OSError, rehearsal.Restart."""
        config, saved = self._config, self._saved
        if saved is None:
            return
        is_of_app = loading.locate_app_code(config).has_module
        if isinstance(self.app, scripts.ClientScript):
            self.script_variables = variables.ScriptState(
                self.app.client,
                is_of_app,
                config.data_revision,
                compares_large=config.stops_when_idle,
                unrepeatable=self.rehearsal.unrepeatable,
            )
        if not isinstance(self.app, group.RankGroup):  # the generators of ranks are in the state
            assert config.state_key_file is not None
            lost = self.script_variables.lost if self.script_variables else None
            self.generators = saved_generators.SavedGenerators(
                config.state_directory / "generators",
                config.state_key_file.read_bytes(),
                app_generators.AppGenerators(is_of_app, lost),
                is_unconfirmed=saved.is_unconfirmed,
            )
            self.generators.open(is_restart=self.state is not None and not self.copy.is_unused)
        with contextlib.suppress(OSError):  # the first answer reports it
            self.sync_files()
        if self.state is None:
            self.state = saved.open()
        self.copy.mark_loaded()
        if self.script_files is not None and self.script_variables is not None:
            self.script_files.resume(self.sync_files)
            if self.rehearsal.is_due:
                self.finish_script()  # as at a stop
                self.rehearsal.on_loaded(
                    self.script_variables, has_same_files=self.script_files.has_repeated_load
                )


@contextlib.contextmanager
def _reporting_disk_faults() -> Iterator[None]:
    try:
        yield
    except saved_state.StateLostError as error:
        log.error("state of the client app lost", detail=str(error))
        reason = reasons.ClusterReason.STATE_LOST
        raise StartupError(reason, str(error), exit_status=error.exit_status) from error
    except OSError as error:
        log.error("state of the client app not read", detail=str(error))
        cause = reasons.ClusterReason.STORAGE_FULL if durable.is_full(error) else None
        # The error's own text has a path, and an app may name its files after people.
        raise StartupError(cause, error.strerror or type(error).__name__) from error
