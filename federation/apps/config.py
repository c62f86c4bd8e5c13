"""Reads an app's `pyproject.toml`: its components, and its run config with overrides.

Hub and edge both compute the run config here, exactly as Flower does: nested tables become dotted keys, and
overrides replace values and keep their own type.

Source: `flatten_dict` and `fuse_dicts` of `flwr.common.config`, flwr 1.41. The unit tests compare with them.
"""

import copy
import dataclasses
import difflib
import functools
import pathlib
import re
import tomllib
from collections.abc import Collection, Mapping
from typing import Any

from federation.api import sentences
from federation.api.text import typing_slips, untrusted_text
from federation.apps import data_links, declared_records, errors
from federation.apps import scripts as app_scripts

PROJECT_FILE = "pyproject.toml"
PERSONAL_STATE_KEY = "personal-state"
NOISE_KEY = "privacy-noise"
MAXIMUM_PROJECT_BYTES = 64 * 1024
MAXIMUM_DOTS = 200
"""The most dots in one line of the file. A TOML parser's time grows with the square of a key's length, and a
hub reads apps of all users.
"""

HANSE_PACKAGES = ("coordinator", "edge_agent", "federation", "hanse")
"""Packages of the process in which the app runs. Python allows only one package of each name."""

Value = bool | int | float | str
RunConfig = dict[str, Value]

_MOST_LISTED_KEYS = 40


@dataclasses.dataclass(frozen=True)
class AppConfig:
    """An app as described in its `pyproject.toml`.

    server_app, client_app: references as `module:attribute`, or None; at least one is set.
    defaults: the run config with dotted keys.
    """

    server_app: str | None
    client_app: str | None
    defaults: RunConfig
    name: str = ""
    version: str = ""
    dependencies: tuple[str, ...] = ()
    """As in `[project]`, for example `torch>=2.7`."""
    scripts: app_scripts.Scripts | None = None
    """The command lines that take the place of components."""
    data_at: str = ""
    """The path within the app at which an edge's data appear; empty if the app needs none."""
    flower_target: str = ""
    """`flwr-version-target`, the Flower for which the app was written; empty if it does not say."""
    has_personal_state: bool | None = None
    """Whether each edge serves a version with its own state; None if the app does not say."""
    sends: tuple[str, ...] = ()
    """The records in which the ClientApp may send more than the model and single numbers."""
    draws_noise: bool | None = None
    """Whether its own code draws noise that protects people; None if the app does not say."""


def load(directory: pathlib.Path, *, needs_component: bool = True) -> AppConfig:
    """Read the `pyproject.toml` of an app's directory.

    needs_component: False for an app that is only packed, signed or judged, and does not run.

    Raises: NoAppDirectory, NoProject, InvalidProject, NoComponents.
    """
    if not directory.is_dir():
        raise errors.NoAppDirectory(f"there is no app directory {directory}")
    path = directory / PROJECT_FILE
    if not path.is_file():
        raise errors.NoProject(f"{directory} has no {PROJECT_FILE}, so it is not a Flower app")
    project = read_project(path)
    app = _table(project, path, "tool", "flwr", "app")
    components = _table(app, path, "components")
    scripts = read_scripts(project, path)
    if scripts is not None and components:
        raise errors.InvalidProject(
            f"{path} has both [tool.flwr.app.components] and {app_scripts.TABLE}; remove one of them"
        )
    if needs_component and scripts is None and not {"serverapp", "clientapp"} & set(components):
        raise errors.NoComponents(
            f"{path} names no component; add serverapp or clientapp to [tool.flwr.app.components]"
        )
    try:
        defaults = flatten(_table(app, path, "config"))
    except errors.InvalidProject as error:
        raise errors.InvalidProject(f"{path}: {error}") from error
    about = _table(project, path, "project")
    listed = about.get("dependencies")
    server_app, client_app = (_reference(components, path, key) for key in ("serverapp", "clientapp"))
    if scripts is not None:
        server_app, client_app = app_scripts.SERVER_APP if scripts.server else None, app_scripts.CLIENT_APP
    return AppConfig(
        server_app=server_app,
        client_app=client_app,
        defaults=defaults,
        name=str(about.get("name", "")),
        version=str(about.get("version", "")),
        dependencies=tuple(map(str, listed)) if isinstance(listed, list) else (),
        scripts=scripts,
        data_at=read_data_at(project, path),
        flower_target=str(app.get("flwr-version-target", "")),
        has_personal_state=read_personal_state(project, path),
        sends=read_sends(project, path),
        draws_noise=read_switch(project, path, NOISE_KEY),
    )


def read_sends(project: Mapping[str, Any], path: pathlib.Path) -> tuple[str, ...]:
    """Return `sends` of a parsed `pyproject.toml`. Raises: InvalidProject."""
    settings = _table(project, path, "tool").get("hanse")
    value = settings.get(declared_records.KEY, ()) if isinstance(settings, dict) else ()
    return declared_records.parse(value, f"{declared_records.KEY} in {path}")


def read_personal_state(project: Mapping[str, Any], path: pathlib.Path) -> bool | None:
    """Return `personal-state` of a parsed `pyproject.toml`, if it is set. Raises: InvalidProject."""
    return read_switch(project, path, PERSONAL_STATE_KEY)


def read_switch(project: Mapping[str, Any], path: pathlib.Path, key: str) -> bool | None:
    """Return a boolean under `[tool.hanse]`, if it is set. Raises: InvalidProject."""
    settings = _table(project, path, "tool").get("hanse")
    value = settings.get(key) if isinstance(settings, dict) else None
    if not isinstance(value, bool | None):
        raise errors.InvalidProject(f"{key} in {path} is {value!r}; set it to true or false")
    return value


def read_scripts(project: Mapping[str, Any], path: pathlib.Path) -> app_scripts.Scripts | None:
    """Return the scripts of a parsed `pyproject.toml`; None if it has none. Raises: InvalidProject."""
    settings = _table(project, path, "tool").get("hanse")
    if not isinstance(settings, dict) or "scripts" not in settings:
        return None
    table = _table(settings, path, "scripts")
    try:
        return app_scripts.parse(table)
    except errors.InvalidProject as error:
        raise errors.InvalidProject(f"{path}: {error}") from error


def read_data_at(project: Mapping[str, Any], path: pathlib.Path) -> str:
    """Return `data-at` of a parsed `pyproject.toml`; empty if it has none. Raises: InvalidProject."""
    settings = _table(project, path, "tool").get("hanse")
    if not isinstance(settings, dict) or "data-at" not in settings:
        return ""
    return app_scripts.parse_path(settings["data-at"], f"{data_links.SETTING} of {path}")


def about_idle_keys(directory: pathlib.Path, overrides: Mapping[str, Any]) -> list[str]:
    """Return a sentence for each override that the app lists as `without-effect`. Raises: InvalidProject."""
    match read_project(directory / PROJECT_FILE):
        case {"tool": {"hanse": {"without-effect": list(keys)}}}:
            return [
                f"run config {key} has no effect in this app" for key in flatten(overrides) if key in keys
            ]
    return []


def check_for_private_data(project: Mapping[str, Any], overrides: Mapping[str, Any]) -> None:
    """Refuse the settings that a parsed `pyproject.toml` lists in `[tool.hanse.not-private]`, if they are on.

    Raises:
        NotForPrivateData: With the reason that the app gives.
        InvalidProject: The run config is malformed.
    """
    match project:
        case {"tool": {"hanse": {"not-private": dict(reasons)}}}:
            defaults = _table(project, pathlib.Path(PROJECT_FILE), "tool", "flwr", "app", "config")
            run_config = flatten(defaults) | flatten(overrides)
            for key, reason in reasons.items():
                is_answered_with_none = key == "time" and str(run_config.get(key)).strip().lower() == "none"
                if run_config.get(key) and not is_answered_with_none:  # as in the table templates
                    refusal = f"run config {key} cannot be used with a private dataset, because {reason}"
                    raise errors.NotForPrivateData(f"{untrusted_text.one_line(refusal, 400)}; remove it")


def source_root(directory: pathlib.Path, reference: str) -> pathlib.Path:
    """Return the directory from which `module:attribute` is imported: the app's, or its `src`."""
    package = reference.partition(":")[0].partition(".")[0]
    for root in (directory, directory / "src"):
        if (root / f"{package}.py").is_file() or any((root / package).rglob("*.py")):
            return root
    return directory


def read_project(path: pathlib.Path) -> dict[str, Any]:
    """Parse an untrusted `pyproject.toml`. Raises: InvalidProject."""
    with path.open("rb") as file:
        return parse_project(file.read(MAXIMUM_PROJECT_BYTES + 1), path)


def parse_project(content: bytes, path: pathlib.Path) -> dict[str, Any]:
    """Parse the bytes of an untrusted `pyproject.toml`. path: for messages. Raises: InvalidProject."""
    if len(content) > MAXIMUM_PROJECT_BYTES:
        raise errors.InvalidProject(f"{path} has more than {MAXIMUM_PROJECT_BYTES // 1024} KiB")
    try:
        text = content.decode("utf-8-sig")  # some editors write a byte order mark
        text = text.replace("\r\n", "\n").replace("\r", "\n")
        if any(line.count(".") > MAXIMUM_DOTS for line in text.split("\n")):  # TOML has no other line ends
            raise errors.InvalidProject(f"{path} has a line with more than {MAXIMUM_DOTS} dots")
        return copy.deepcopy(_parsed(text))
    except (ValueError, RecursionError) as error:  # for example a number with thousands of digits
        line = re.search(r"\(at line (\d+)", str(error))
        hint = typing_slips.hint(text, int(line[1])) if line else ""
        suffix = f"; {hint}" if hint else ""
        raise errors.InvalidProject(f"{path} is not valid TOML: {error}{suffix}") from error


@functools.lru_cache(maxsize=4)  # the clients of a pool each read their copy
def _parsed(text: str) -> dict[str, Any]:
    return tomllib.loads(text)


def client_app(app: AppConfig) -> str:
    """Return the reference of the ClientApp. Raises: NoSuchComponent if the app has none."""
    if app.client_app is None:
        raise errors.NoSuchComponent(f"the app {app.name or 'without a name'} has no clientapp component")
    return app.client_app


def check_server_app(*, of_app: bool, of_strategy: bool) -> None:
    """Check that there is exactly one ServerApp: the app's own, or the one that spec.strategy creates.

    Raises: NoServerApp, TwoServerApps.
    """
    if of_app and of_strategy:
        raise errors.TwoServerApps(
            "spec.strategy would make a ServerApp, and the app has its own; remove spec.strategy, "
            "or serverapp from the app's pyproject.toml"
        )
    if not of_app and not of_strategy:
        raise errors.NoServerApp(
            "the app has no ServerApp and the training names no strategy; add serverapp to its "
            "pyproject.toml, or spec.strategy to the manifest"
        )


def flatten(nested: Mapping[str, Any], parent: str = "") -> RunConfig:
    """Join the keys of nested tables with dots: `{"a": {"b": 1}}` becomes `{"a.b": 1}`. Empty tables
    disappear.

    Invariant: a flat config does not change.

    Raises: InvalidProject for a value that is not a boolean, integer, float, string or table of those.
    """
    flat: RunConfig = {}
    for key, value in nested.items():
        name = f"{parent}.{key}" if parent else key
        if isinstance(value, Mapping):
            flat.update(flatten(value, name))
        elif isinstance(value, bool | int | float | str):
            flat[name] = value
        else:
            kind = "null" if value is None else type(value).__name__
            raise errors.InvalidProject(
                f"run config {name} is a {kind}, and may be a boolean, a number, a string or a table of those"
            )
    return flat


def merge(defaults: Mapping[str, Any], overrides: Mapping[str, Any]) -> RunConfig:
    """Return an app's run config with overrides. Both arguments may be nested or flat; the result is flat.

    An override keeps its own type (an integer given for a float stays an integer), but it must be of the same
    kind as the default: boolean, number or string.

    Invariant: merge(d, {}) == flatten(d). Keys and their order are those of the defaults.

    Raises: UnknownKey with the most similar key, MismatchedType, InvalidProject as in `flatten`.
    """
    merged = flatten(defaults)
    for key, value in flatten(overrides).items():
        if key not in merged:
            raise errors.UnknownKey(_unknown(key, merged))
        if _kind(value) != _kind(merged[key]):
            raise errors.MismatchedType(
                f"run config {key} is {value!r}, a {_kind(value)}, and the app's own value {merged[key]!r} "
                f"is a {_kind(merged[key])}"
            )
        merged[key] = value
    return merged


def _kind(value: Value) -> str:
    if isinstance(value, bool):
        return "boolean"
    return "string" if isinstance(value, str) else "number"


def _unknown(key: str, defaults: Mapping[str, Value]) -> str:
    message = f"the app has no run config {key!r}"
    if near := _find_similar(key, defaults):
        return f"{message}, did you mean {near[0]!r}"
    if not defaults:
        return f"{message}; its {PROJECT_FILE} has no [tool.flwr.app.config]"
    return f"{message}; it has {sentences.listed(sorted(defaults), _MOST_LISTED_KEYS)}"


def _find_similar(key: str, keys: Collection[str]) -> list[str]:
    """Return the keys that may be meant, best first: with a typo, with more words, or abbreviated."""

    def split(name: str) -> list[str]:
        return re.split(r"[-_. ]", name.lower())

    typos = difflib.get_close_matches(key, keys, cutoff=0.8)
    longer = [name for name in keys if set(split(key)) <= set(split(name))]
    abbreviated = [name for name in keys if key == "".join(word[:1] for word in split(name))]
    return typos or longer or abbreviated or difflib.get_close_matches(key, keys, cutoff=0.6)


def _table(value: Mapping[str, Any], path: pathlib.Path, *keys: str) -> Mapping[str, Any]:
    for key in keys:
        inner = value.get(key, {})
        if not isinstance(inner, dict):
            raise errors.InvalidProject(f"{key!r} in {path} is not a table")
        value = inner
    return value


def _reference(components: Mapping[str, Any], path: pathlib.Path, key: str) -> str | None:
    if key not in components:
        return None
    reference = components[key]
    module, _, attribute = reference.partition(":") if isinstance(reference, str) else ("", "", "")
    if not module or not attribute:
        raise errors.InvalidProject(f"{key} in {path} is {reference!r}, and must read 'module:attribute'")
    if (package := module.partition(".")[0]) in HANSE_PACKAGES:
        raise errors.InvalidProject(
            f"{key} in {path} is {reference!r}, and Hanse has a package {package} too, so the app's "
            "cannot be loaded beside it; rename the app's package"
        )
    return str(reference)
