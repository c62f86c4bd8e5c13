"""Finds the package indexes that the user has configured, and the passwords for them.

Hanse uses no other index, unless the app names it. `cpu_index` writes PyTorch's into new apps.
"""

from __future__ import annotations

import configparser
import contextlib
import netrc
import os
import re
import sys
import tomllib
import urllib.parse
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

_DEFAULT, _EXTRA = "UV_DEFAULT_INDEX", "UV_INDEX"
NO_INDEX = "UV_NO_INDEX"
"""uv has only an option for this, which `resolver` gives."""
_OF_PIP = {
    "index-url": (_DEFAULT,),
    "extra-index-url": (_EXTRA,),
    "find-links": ("UV_FIND_LINKS",),
    "no-index": (NO_INDEX,),
    "trusted-host": ("UV_INSECURE_HOST",),
    "cert": ("SSL_CERT_FILE",),
    "client-cert": ("SSL_CLIENT_CERT",),
    "proxy": ("HTTP_PROXY", "HTTPS_PROXY"),
}
_WITH_URLS = (_DEFAULT, _EXTRA, "UV_FIND_LINKS", "UV_INDEX_URL", "UV_EXTRA_INDEX_URL")


def variables(inherited: Mapping[str, str], uv_table: Mapping[str, Any] | None = None) -> dict[str, str]:
    """Return environment variables that pass pip's settings on to uv. pip need not be installed.

    uv_table: see `uv_settings`. Its default index takes precedence over pip's.
    """
    table, of_pip = uv_table or {}, dict[str, str]()
    for key, value in _pip_settings(inherited).items():
        is_list = key in ("extra-index-url", "find-links", "trusted-host")
        text = ("," if key == "find-links" else " ").join(value.split()) if is_list else value.strip()
        of_pip |= {name: os.path.expanduser(text) for name in _OF_PIP.get(key, ()) if text}  # noqa: PTH111
    if "UV_INDEX_URL" in inherited or "index-url" in table or any(row.get("default") for row in _rows(table)):
        of_pip.pop(_DEFAULT, None)
    # pip takes the best version of all indexes. For uv's own indexes, that would allow dependency confusion.
    has_own = inherited.get(_EXTRA) or any(not row.get("explicit") for row in _rows(table))
    if _EXTRA in of_pip and not has_own and not {"index-strategy", "extra-index-url"} & set(table):
        of_pip["UV_INDEX_STRATEGY"] = "unsafe-best-match"
    return {**of_pip, **inherited}


def replaces_pypi(inherited: Mapping[str, str], uv_table: Mapping[str, Any]) -> bool:
    """Return whether the user takes packages from a mirror in place of PyPI, or from no index."""
    of_uv = variables(inherited, uv_table)
    if any(of_uv.get(name) for name in (_DEFAULT, "UV_INDEX_URL", NO_INDEX, "UV_OFFLINE")):
        return True
    has_default = any(row.get("default") for row in _rows(uv_table))
    return has_default or any(uv_table.get(key) for key in ("index-url", "no-index", "offline"))


def _pip_settings(environment: Mapping[str, str]) -> dict[str, str]:
    """Source: pip's documentation, Configuration. Later files and then the variables take precedence."""
    home, chosen = Path(environment.get("HOME") or Path.home()), environment.get("PIP_CONFIG_FILE", "")
    on_mac = Path("Library/Application Support/pip")
    shared = [Path(place, "pip") for place in environment.get("XDG_CONFIG_DIRS", "/etc/xdg").split(":")]
    of_user = [home / ".pip", _user_settings(environment) / "pip", home / on_mac]
    places = [*shared, Path("/etc"), "/" / on_mac, *(() if Path(chosen).is_file() else of_user)]
    parser = configparser.RawConfigParser(strict=False)
    files = [*(place / "pip.conf" for place in (*places, Path(sys.prefix))), Path(chosen)]
    for file in () if chosen == os.devnull else files:
        with contextlib.suppress(configparser.Error, UnicodeError):  # pip itself reports that
            parser.read(file, encoding="utf-8-sig")
    settings = [item for name in ("global", "install") if name in parser for item in parser.items(name)]
    settings += [(name[4:], value) for name, value in environment.items() if name.startswith("PIP_")]
    return {name.lower().replace("_", "-"): value for name, value in settings}


def _user_settings(environment: Mapping[str, str]) -> Path:
    return Path(environment.get("XDG_CONFIG_HOME") or Path(environment.get("HOME") or Path.home(), ".config"))


def uv_settings(app: Path, table: Mapping[str, Any], environment: Mapping[str, str]) -> dict[str, Any]:
    """Return an app's `[tool.uv]`, with the settings in the `uv.toml` of app, user and system."""
    settings = dict(table)
    for directory in (app, _user_settings(environment) / "uv", Path("/etc/uv")):
        with contextlib.suppress(OSError, ValueError):  # uv itself reports that
            of_file = tomllib.loads((directory / "uv.toml").read_text(encoding="utf-8-sig"))
            settings = of_file | settings | {"index": [*_rows(settings), *_rows(of_file)]}
    return settings


def login(url: str, environment: Mapping[str, str], uv_table: Mapping[str, Any]) -> tuple[str, str] | None:
    """Return the user and password for a file on an index, as uv finds them; None if there are none."""
    address = urllib.parse.urlsplit(url)
    for index, user, password in _logins(environment, uv_table):
        if (index.scheme, index.hostname, index.port) == (address.scheme, address.hostname, address.port):
            return user, password
    with contextlib.suppress(OSError, netrc.NetrcParseError):
        if entry := netrc.netrc(environment.get("NETRC")).hosts.get(address.hostname or ""):
            return entry[0], entry[2] or ""
    return None


def _logins(
    environment: Mapping[str, str], uv_table: Mapping[str, Any]
) -> Iterator[tuple[urllib.parse.SplitResult, str, str]]:
    indexes = [(str(row.get("name", "")), str(row.get("url", ""))) for row in _rows(uv_table)]
    indexes.append(("", str(uv_table.get("index-url", ""))))
    for variable in _WITH_URLS:
        indexes += re.findall(r"(?:([\w.-]+)=)?(https?://[^\s,]+)", environment.get(variable, ""))
    for name, url in indexes:
        index, prefix = urllib.parse.urlsplit(url), f"UV_INDEX_{re.sub(r'[^A-Z0-9]', '_', name.upper())}"
        user = environment.get(f"{prefix}_USERNAME") or urllib.parse.unquote(index.username or "")
        password = environment.get(f"{prefix}_PASSWORD") or urllib.parse.unquote(index.password or "")
        if user or password:
            yield index, user, password


def _rows(uv_table: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    rows = uv_table.get("index")
    return [row for row in rows if isinstance(row, dict)] if isinstance(rows, list) else []
