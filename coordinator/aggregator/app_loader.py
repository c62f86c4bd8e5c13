"""Unpacks a training's app, and imports its ServerApp or builds one from spec.strategy."""

from __future__ import annotations

import dataclasses
import os
import pathlib
import shutil
import sys
from typing import Any

from flwr.serverapp import ServerApp

from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator import hosts, past, progress_collector
from coordinator.aggregator.serverapp import loading, total_rounds
from federation.api import training
from federation.apps import bundle, data_links, tracebacks
from federation.apps import config as app_config
from federation.apps import errors as app_errors
from federation.flower import (
    host,
    node_ids,
    noise_sources,
)


@dataclasses.dataclass(frozen=True)
class LoadedApp:
    """A ServerApp that has been imported, or made from spec.strategy."""

    server_app: ServerApp
    run_config: dict[str, Any]
    total: total_rounds.Total | None
    """None if the ServerApp is the app's own."""
    own_noise: noise_sources.OwnNoise | None
    lists_torch: bool
    """Whether PyTorch is a dependency of the app, even if only its ClientApp imports it."""

    @property
    def stated_rounds(self) -> int:
        """The rounds in the manifest or the run config; 0 if neither has them."""
        rounds = self.run_config.get("num-server-rounds") if self.total is None else self.total.rounds
        return rounds if isinstance(rounds, int) else 0


class AppLoader:
    """Loads the app of one training."""

    def __init__(
        self,
        config: aggregator_config.AggregatorConfig,
        spec: training.FederatedTrainingSpec,
        progress: progress_collector.Collector,
        recovered: past.Past,
        aggregator_host: hosts.Host,
    ) -> None:
        self._config, self._spec, self._progress = config, spec, progress
        self._past, self._host = recovered, aggregator_host
        self._run_id = node_ids.run_id(config.namespace, config.name)
        self.node_config = {"data": str(config.data_directory)} if config.data_directory else {}

    def locate_code(self) -> tracebacks.AppCode:
        if self._config.app_bundle is not None:
            return tracebacks.AppCode(self._config.work_directory / "app")
        installed = self._config.installed_app
        return tracebacks.AppCode(reference=(installed and installed.server_app) or "")

    def load(self) -> LoadedApp:
        """Return the ServerApp and its run config. Change to the app's own copy of its directory."""
        directory = self._config.work_directory / "app"
        # Start with a clean copy, because an app that runs again writes its files again.
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(mode=0o700)
        spec, total = self._spec, self._past.total
        overrides = dict(spec.app.run_config)
        reference: str | None
        lists_torch = False
        if self._config.app_bundle is not None:
            packed = bundle.read_file(self._config.app_bundle, self._config.app_digest)
            bundle.unpack(packed, directory)
            app_files = [path for path in directory.rglob("*") if path.is_file()]
            self._host.add_app_files(directory)
            described = app_config.load(directory)
            if described.data_at and self.node_config:
                data_links.create(directory, described.data_at, self.node_config)
            lists_torch = any(dependency.startswith("torch") for dependency in described.dependencies)
            reference, run_config = described.server_app, app_config.merge(described.defaults, overrides)
            sys.path.insert(0, str(directory))
        else:
            installed = self._config.installed_app
            reference, run_config = (installed.server_app if installed else None), overrides
            app_files = self._list_server_sources()
        parameters = {} if spec.strategy is None else spec.strategy.parameters
        self._past.history.known_texts.read_app(app_files, {**parameters, **run_config}, self._run_id)
        os.chdir(directory)
        seed = self._past.noise.choose_public_seed(self._run_id, run_config)
        if reference is not None and (spec.strategy is None or not spec.strategy.replaces_server_app):
            if total is not None:
                total.close()
            if isinstance(rounds := run_config.get("num-server-rounds"), int):
                self._progress.set_total(rounds)
            own_noise = self._find_own_noise()
            self._past.noise.randomness.seed_import(seed, own_noise)
            app = host.load_server_app(reference, directory if self._config.app_bundle else None)
            return LoadedApp(app, run_config, total=None, own_noise=own_noise, lists_torch=lists_torch)
        if spec.strategy is None or total is None:
            raise app_errors.NoSuchComponent(
                "the app has no ServerApp and the spec names no strategy; add spec.strategy"
            )
        self._progress.set_total(total.rounds)
        strategy_spec = loading.StrategySpec(spec.strategy.name, total.rounds, dict(spec.strategy.parameters))
        self._past.noise.randomness.seed_import(seed, None)
        app = loading.from_strategy(
            strategy_spec,
            has_first_model=spec.model.first is not None,
            attested_app=self._host.limit_imports(directory),
        )
        return LoadedApp(app, run_config, total=total, own_noise=None, lists_torch=lists_torch)

    def _find_own_noise(self) -> noise_sources.OwnNoise | None:
        if self._config.app_bundle is None:
            return noise_sources.find(self._list_server_sources())
        is_private = self._spec.privacy.differential_privacy is not None
        return noise_sources.find_in_app(self._config.work_directory / "app", is_private=is_private)

    def describe_noise_guess(self) -> str:
        """Return which line has cost the app's script its seed; empty if none has."""
        if self._config.app_bundle is None or self._spec.privacy.differential_privacy is not None:
            return ""
        return noise_sources.describe_guess(self._config.work_directory / "app", self._list_server_sources())

    def _list_server_sources(self) -> list[pathlib.Path]:
        """Return the Python files of the app."""
        if self._config.app_bundle is not None:
            return list((self._config.work_directory / "app").rglob("*.py"))
        installed = self._config.installed_app
        return noise_sources.installed_files((installed and installed.server_app) or "")
