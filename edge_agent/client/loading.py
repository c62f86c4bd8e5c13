"""Prepares a process for a ClientApp, and imports the app. A client and its ranks do this in the same way."""

from __future__ import annotations

import contextlib
import hmac
import os
import pathlib
import secrets
import shutil
import sys

from flwr.clientapp import ClientApp

from edge_agent.client import config as client_config
from federation.apps import bundle, data_links, declared_records, environment, owner_settings, tracebacks
from federation.apps import config as app_config
from federation.apps import errors as app_errors
from federation.apps import scripts as app_scripts
from federation.flower import host, node_ids, noise_sources, randomness, script_seeds, secret_seeds
from federation.system import durable
from federation.telemetry import logs

log = logs.get_logger(__name__)

RunConfig = dict[str, app_config.Value]


def create_randomness(config: client_config.ClientConfig) -> randomness.Randomness:
    seed_secret = _derive_seed_secret(config)
    # The first secret is not saved. Equal noise on two different results would reveal their difference.
    return randomness.Randomness(
        secrets.token_bytes(randomness.SECRET_BYTES),
        is_promised=config.promises_privacy or seed_secret is not None,
        seed_secret=seed_secret,
        has_fresh_noise=not config.is_simulated,
    )


def _derive_seed_secret(config: client_config.ClientConfig) -> bytes | None:
    """Return a secret that a client's ranks and restarts share. On a private dataset, the gate adds noise."""
    if config.node_config.get(owner_settings.PRIVATE):
        return None
    if not config.promises_privacy and (config.is_simulated or not _imports_opacus(config)):
        return None
    if config.state_key_file is None:
        return secrets.token_bytes(randomness.SECRET_BYTES)
    return hmac.digest(config.state_key_file.read_bytes(), b"seeds", "sha256")


def _imports_opacus(config: client_config.ClientConfig) -> bool:
    """Search the app as it was delivered, because the seeds must be secret before it is unpacked."""
    try:
        if config.app_bundle is not None:
            files = bundle.read(bundle.read_file(config.app_bundle, config.app_digest))
            sources = [content for name, content in files.items() if name.endswith(".py")]
        elif config.app_directory is not None:
            sources = [path.read_bytes() for path in config.app_directory.rglob("*.py")]
        else:
            sources = [path.read_bytes() for path in noise_sources.installed_files(config.client_app or "")]
    except (app_errors.AppError, OSError):
        return True  # loading the app reports the error
    return any(map(noise_sources.imports_opacus, sources))


def prepare_process(config: client_config.ClientConfig) -> None:
    """Make this client the node for which Flower builds messages."""
    host.prepare_process(*compute_run_and_node_ids(config), home=config.state_directory / "flwr")


def compute_run_and_node_ids(config: client_config.ClientConfig) -> tuple[int, int]:
    training = config.training_namespace, config.training_name
    return node_ids.run_id(*training), node_ids.node_id(*training, config.cluster)


def locate_directory(config: client_config.ClientConfig) -> pathlib.Path | None:
    """Return the client's copy of the app; None if the app is installed."""
    is_installed = config.app_directory is None and config.app_bundle is None
    return None if is_installed else config.state_directory / "app"


def locate_app_code(config: client_config.ClientConfig) -> tracebacks.AppCode:
    if (directory := locate_directory(config)) is None:
        return tracebacks.AppCode(reference=config.client_app or "", substitute=config.error_substitute)
    return tracebacks.AppCode(directory, substitute=config.error_substitute)


def unpack_app(config: client_config.ClientConfig) -> pathlib.Path | None:
    """Create the client's copy of the app unless it exists, and return it. Raises: AppError, OSError."""
    # Each client has its own copy, because apps write beside their modules and the unpacked bundle is shared.
    directory = locate_directory(config)
    if directory is not None and not directory.exists():
        with durable.replacing(directory) as fresh:
            if config.app_directory is not None:
                shutil.copytree(config.app_directory, fresh)
            else:
                unpack(config, fresh)
    return directory


def is_script(config: client_config.ClientConfig, directory: pathlib.Path) -> bool:
    """Raises: AppError."""
    reference = config.client_app or app_config.client_app(app_config.load(directory))
    return reference == app_scripts.CLIENT_APP and config.processes == 1


def prepare_app(config: client_config.ClientConfig) -> tuple[str, RunConfig]:
    """Return the app's reference and its run config. Change to its directory, as Flower apps expect.

    Raises: AppError.
    """
    directory = locate_directory(config)
    if directory is None:
        if config.client_app is None:
            raise app_errors.NoSuchComponent("the assignment names no ClientApp and brings no app bundle")
        return config.client_app, dict(config.run_config)
    unpack_app(config)
    environment.link_files(directory)
    described = app_config.load(directory)
    run_config = app_config.merge(described.defaults, config.run_config)
    if described.data_at:
        data_links.create(directory, described.data_at, config.node_config)
    os.chdir(directory)
    return config.client_app or app_config.client_app(described), run_config


def import_app(config: client_config.ClientConfig, reference: str, run_config: RunConfig) -> ClientApp:
    """Import the app of `prepare_app`. Raises: AppNotLoadable, AppError."""
    context = host.make_context(*compute_run_and_node_ids(config), config.node_config, run_config)
    directory = locate_directory(config)
    with _seed_script(config, reference, randomness.compute_public_seed(context.run_id, run_config)):
        client_app = host.load_client_app(reference, directory, context)
    secret_seeds.check()
    return client_app


def read_declared_records(config: client_config.ClientConfig) -> tuple[str, ...]:
    """Return the records that the app declares. An installed app must be imported. Raises: AppError."""
    if (directory := locate_directory(config)) is not None:
        return app_config.load(directory).sends
    module_name = (config.client_app or "").partition(":")[0]
    names = getattr(sys.modules.get(module_name), declared_records.MODULE_ATTRIBUTE, ())
    return declared_records.parse(names, f"{declared_records.MODULE_ATTRIBUTE} in {module_name}")


def _seed_script(
    config: client_config.ClientConfig, reference: str, public_seed: int
) -> contextlib.AbstractContextManager[None]:
    """Let each load of a script draw the same numbers, unless these may become noise that protects people."""
    directory = locate_directory(config)
    if directory is None or config.promises_privacy:
        return contextlib.nullcontext()
    is_private = bool(config.node_config.get(owner_settings.PRIVATE))
    if script_seeds.may_share_seed(directory, is_private=is_private):
        return script_seeds.share_seed(public_seed)
    if reference != app_scripts.CLIENT_APP or config.state_key_file is None:
        return contextlib.nullcontext()
    if is_private or noise_sources.find_in_app(directory, is_private=False):
        return contextlib.nullcontext()
    label = f"load {config.data_revision}".encode()
    return script_seeds.repeat_draws(hmac.digest(config.state_key_file.read_bytes(), label, "sha512"))


def describe_error(config: client_config.ClientConfig, error: Exception) -> str:
    """Return why an app cannot be loaded, with the place in its code."""
    app_code, cause, text = locate_app_code(config), error.__cause__, str(error)
    if app_code.substitute and isinstance(error, host.AppNotLoadable) and cause is not None:
        type_name = "" if isinstance(cause, app_errors.ShareableError) else f"{type(cause).__name__}: "
        text = f"{error.problem}: {type_name}{app_code.describe(cause)}"
    location = app_code.locate(cause or error)
    description = f"{text} ({location})" if location else text
    upgrade = host.advise_upgrade(locate_directory(config), error.__cause__ or error)
    return f"{description}; {upgrade}" if upgrade else description


def unpack(config: client_config.ClientConfig, directory: pathlib.Path) -> None:
    """Check the app's bundle and unpack it. Raises: AppError."""
    assert config.app_bundle is not None
    bundle.unpack(bundle.read_file(config.app_bundle, config.app_digest), directory)
