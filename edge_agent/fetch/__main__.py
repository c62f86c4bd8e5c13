"""Starts a fetch: `python -m edge_agent.fetch --url s3://BUCKET/PREFIX ...`

The termination message has the number of objects, or one sentence with the reason for the failure.
"""

from __future__ import annotations

import argparse
import contextlib
import functools
import pathlib
import sys
from collections.abc import Sequence

from edge_agent.fetch import disk, storage
from federation.runtime import interface
from federation.system import hardening, parent_death, parser_lock
from federation.telemetry import logs
from federation.wire.network import proxies

_log = logs.get_logger(__name__)


def main(arguments: Sequence[str] | None = None) -> int:
    """Fetch the objects and write the termination message. Return the exit code."""
    parser = argparse.ArgumentParser(prog="python -m edge_agent.fetch", description=__doc__)
    parser.add_argument("--url", required=True, help="s3://BUCKET/PREFIX")
    parser.add_argument("--endpoint", required=True, help="the storage's URL")
    parser.add_argument("--region", required=True)
    parser.add_argument("--at-most-bytes", type=int, required=True)
    parser.add_argument("--to", type=pathlib.Path, required=True, help="a directory that is this program's")
    parser.add_argument("--secret", type=pathlib.Path, help="a Secret's directory; without it no key is used")
    parser.add_argument("--proxy", default="", help="the HTTP proxy to the storage, as http://HOST:PORT")
    parser.add_argument("--proxy-login", type=pathlib.Path, help="a directory with its username and password")
    parser.add_argument("--last-words", type=pathlib.Path, default=pathlib.Path(interface.TERMINATION_LOG))
    options = parser.parse_args(arguments)
    parent_death.exit_on_sigterm()
    hardening.restrict_process()
    logs.configure("fetch")
    try:
        proxy = options.proxy
        if options.proxy_login:
            proxy = proxies.with_mounted_login(proxy, options.proxy_login)
        place = storage.BucketLocation(options.url, options.endpoint, options.region, options.secret, proxy)
        summary = disk.download(functools.partial(storage.Bucket, place), options.to, options.at_most_bytes)
        outcome, exit_code = summary.text(), 0
    except storage.NotFetched as error:
        outcome, exit_code = _failure(error.reason, str(error)), 1
    except Exception as error:  # the error's text may quote the storage's keys, so it is not logged
        message = (
            f"the program that fetches data failed ({type(error).__name__}); report it to the developers "
            "of Hanse"
        )
        outcome, exit_code = _failure("Unexpected", message), 1
    with contextlib.suppress(OSError):
        options.last_words.write_text(outcome)
    return exit_code


def _failure(reason: str, message: str) -> str:
    _log.error("not fetched", reason=reason, message=message)
    return interface.termination_message(reason, message)


if __name__ == "__main__":
    parser_lock.install()
    sys.exit(main())
