"""Opens S3-compatible storage, and explains its errors.

The hub stores models there, and the owner of an edge may store data there. The keys come from a Secret, with
the names of Amazon's environment variables. Messages never contain values of a Secret: only known error codes
of the server or the library are used.

The library is obstore, because s3fs needs a python-dateutil that the Kubernetes client does not accept.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import re
import urllib.parse
from collections.abc import Mapping
from typing import Any, Final

KEY_ID, KEY, TOKEN = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"
ENDPOINT, REGIONS = "AWS_ENDPOINT_URL", ("AWS_REGION", "AWS_DEFAULT_REGION")
S3_ENDPOINT: Final = "AWS_ENDPOINT_URL_S3"
"""It takes precedence over ENDPOINT, as in Amazon's tools."""
CA: Final = "ca.crt"
"""The key in a Secret for the CA certificates (PEM) of the storage."""

_ADDRESSING: Final = ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "AWS_S3_EXPRESS")
"""Switches of obstore that change the meaning of an endpoint. They never apply to a manifest's one."""
_SWITCHES: Final = (
    *_ADDRESSING,
    "AWS_DISABLE_BULK_DELETE",
    "AWS_DISABLE_TAGGING",
    "AWS_IMDSV1_FALLBACK",
    "AWS_REQUEST_PAYER",
    "AWS_UNSIGNED_PAYLOAD",
)

KNOWN: Final = (KEY_ID, KEY, TOKEN, S3_ENDPOINT, ENDPOINT, *REGIONS, CA, *_SWITCHES)

DEFAULT_REGION = "us-east-1"  # what servers without regions expect
REQUEST_SECONDS = 300.0
"""A request carries at most 10 MiB. A connection that needs longer for that is too slow for models."""
PATIENCE_SECONDS = 180.0
"""How long a write is retried while the storage is unreachable. All rounds are finished by then."""


@dataclasses.dataclass(frozen=True, slots=True)
class SettingNames:
    """Names for error messages, so that they say where the user can correct the settings.

    place: the field with the bucket.
    region: where the bucket's region is set.
    secret: the Secret, and the field that names it.
    rights: the permissions that the key needs.
    """

    place: str
    region: str
    secret: str
    rights: str


MODELS = SettingNames(
    "spec.model.store",
    f"{REGIONS[0]} in the Secret",
    "the Secret that spec.model.credentials names",
    "s3:PutObject, s3:GetObject, s3:DeleteObject and s3:ListBucket",
)
DATA = SettingNames(
    "spec.volume.s3.url",
    "spec.volume.s3.region",
    "the Secret that spec.volume.s3.secretName names",
    "s3:GetObject and s3:ListBucket",
)


class Incomplete(ValueError):
    """The settings are not sufficient to open a bucket. The text says what is missing."""


class WrongLength(Exception):
    """The server sent more or fewer bytes than were requested."""


def amazon(region: str) -> str:
    """Return the URL of Amazon's S3 in a region. Some groups of regions have their own domain."""
    domain = next((name for start, name in _DOMAINS if region.startswith(start)), "amazonaws.com")
    return f"https://s3.{region}.{domain}"


_DOMAINS = (
    ("cn-", "amazonaws.com.cn"),
    ("eusc-", "amazonaws.eu"),
    ("us-isob-", "sc2s.sgov.gov"),
    ("us-isof-", "csp.hci.ic.gov"),
    ("us-iso-", "c2s.ic.gov"),
    ("eu-isoe-", "cloud.adc-e.uk"),
)


def options(
    variables: Mapping[str, str],
    endpoint: str = "",
    patience_seconds: float = PATIENCE_SECONDS,
    *,
    uses_role: bool = False,
) -> dict[str, Any]:
    """Return the arguments with which obstore opens a bucket, from a Secret or from a user's environment.

    obstore also reads the process's environment. So each setting that it could take from there is given here.
    The exceptions are checksums and server-side encryption, which have no value for "off".

    variables: settings with the names in KNOWN; others are ignored.
    endpoint: takes precedence over the endpoint in `variables`. Without both, it is Amazon's own.
    uses_role: without an access key, use the role of this machine, as Amazon's tools do. Otherwise requests
        are not signed, which is enough for a public bucket.

    Raises: Incomplete.
    """
    values = {name: variables[name].strip() for name in KNOWN if variables.get(name, "").strip()}
    missing = [name for name in (KEY_ID, KEY) if name not in values]
    if len(missing) == 1 or (missing and TOKEN in values):
        raise Incomplete(f"{' and '.join(missing)} {'is' if len(missing) == 1 else 'are'} missing")
    region = next((values[name] for name in REGIONS if name in values), DEFAULT_REGION)
    given_endpoint = values.get(S3_ENDPOINT) or values.get(ENDPOINT)
    url = _endpoint(endpoint or given_endpoint or amazon(region))
    if url != (given_endpoint or "").rstrip("/"):
        values |= dict.fromkeys(_ADDRESSING, "false")
    config = {
        **{name.lower(): values.get(name, "false") for name in _SWITCHES},
        "aws_region": region,
        "aws_endpoint_url": url,
        "aws_endpoint_url_s3": url,
        "aws_conditional_put": "etag",
        "aws_skip_signature": "true" if missing and not uses_role else "false",
    }
    client = {
        "allow_http": True,
        "timeout": dt.timedelta(seconds=min(REQUEST_SECONDS, patience_seconds)),
    }
    if CA in values:
        client["root_certificate"] = values[CA]
    credentials = {
        "access_key_id": values.get(KEY_ID, ""),
        "secret_access_key": values.get(KEY, ""),
        "token": values.get(TOKEN),
        "expires_at": None,
    }
    return {
        "config": config,
        "credential_provider": None if missing and uses_role else lambda: credentials,
        "client_options": client,
        "retry_config": {
            "retry_timeout": dt.timedelta(seconds=patience_seconds),
            "max_retries": 10 if patience_seconds >= PATIENCE_SECONDS else 4,
        },
    }


def filesystem(opened: Mapping[str, Any]) -> Any:
    """Return an fsspec file system for the result of `options`, with `read_range` and `modified_at`.

    Raises: ImportError.
    """
    import obstore.fsspec  # an optional dependency: hanse[s3]
    import obstore.store

    class Buckets(obstore.fsspec.FsspecStore):
        cachable = False

        def _construct_store(self, bucket: str) -> obstore.store.S3Store:
            # The base class calls `from_url`, which shortens aws_endpoint_url_s3 and then rejects it.
            return obstore.store.S3Store(bucket, **opened)

        def read_range(self, path: str, start: int, end: int) -> bytes:
            bucket, _, key = path.partition("/")
            return read_range(self._construct_store(bucket), key, start, end)

        def modified_at(self, path: str) -> float:
            """Return Unix seconds. The listings of the base class have no times."""
            bucket, _, key = path.partition("/")
            return self._construct_store(bucket).head(key)["last_modified"].timestamp()

    return Buckets("s3", **opened)


def read_range(store: Any, key: str, start: int, end: int, tag: str = "") -> bytes:
    """Return the bytes of an object from `start` up to `end`. obstore itself takes whatever the server sends.

    store: of obstore. tag: the ETag that the object must have; empty for any.

    Raises: WrongLength, and obstore's errors.
    """
    conditions = {"range": (start, end), **({"if_match": tag} if tag else {})}
    piece = bytearray()
    for chunk in store.get(key, options=conditions).stream(min_chunk_size=2**20):
        piece += memoryview(chunk)
        if len(piece) > end - start:
            break
    if len(piece) != end - start:
        raise WrongLength
    return bytes(piece)


def _endpoint(url: str) -> str:
    """Check the URL here, because the library only reports a panic for an invalid one."""
    try:
        parts = urllib.parse.urlsplit(url)
        host, _ = parts.hostname, parts.port
    except ValueError:
        host, parts = None, urllib.parse.urlsplit("")
    if parts.scheme not in ("http", "https") or not host or parts.username is not None or parts.query:
        raise Incomplete("the endpoint is not a URL like https://s3.example.org:9000")
    return url.rstrip("/")


def texts(files: Mapping[str, bytes]) -> dict[str, str]:
    """Return the content of a Secret's files for `options`. Raises: Incomplete."""
    try:
        variables = {name: value.decode() for name, value in files.items() if name in KNOWN}
    except UnicodeDecodeError:
        raise Incomplete("a key is not text") from None
    if KEY_ID not in variables and KEY not in variables:
        raise Incomplete(f"{KEY_ID} and {KEY} are missing")
    return variables


def endpoint_of(opened: Mapping[str, Any]) -> str:
    """Return the URL to which these options lead, for messages."""
    return str(opened["config"]["aws_endpoint_url"])


def sentence(error_text: str, bucket: str, endpoint: str, terms: SettingNames) -> str:
    """Return a sentence that explains an error, with the next step, without quoting the error's text.

    error_text: the text of obstore's error: its first line, an XML document of the server, and the error's
        structure.
    """
    code = _code(error_text)
    if code == "NoSuchBucket":
        return f"there is no bucket {bucket} at {endpoint}; create it, or correct {terms.place}"
    if code in ("InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "TokenRefreshRequired"):
        return (
            f"{endpoint} does not accept the access key ({code}); correct {KEY_ID} and {KEY} in "
            f"{terms.secret}"
        )
    if code == "ExpiredToken":
        return (
            f"the session token for {endpoint} has expired; renew {TOKEN} in the Secret, or use a lasting key"
        )
    if not code and "403 Forbidden" in error_text:  # the response to a HEAD request has no body
        return (
            f"{endpoint} denies access to bucket {bucket}; check the access key, and allow {terms.rights} "
            "to it"
        )
    if code in ("AccessDenied", "AllAccessDisabled", "AccountProblem"):
        return f"access to bucket {bucket} at {endpoint} is denied; allow {terms.rights} to the key"
    if code in ("PermanentRedirect", "AuthorizationHeaderMalformed", "IllegalLocationConstraintException"):
        return f"bucket {bucket} is in another region; correct {terms.region}"
    if code == "RequestTimeTooSkewed":
        return f"the clocks here and at {endpoint} differ too much; set the node's clock right"
    if code in ("XMinioStorageFull", "QuotaExceeded", "InsufficientStorage"):
        return f"bucket {bucket} at {endpoint} is full; make room in it"
    return _of_the_connection(error_text, endpoint, terms) or (
        f"{endpoint} refuses: {code[:64] or _status(error_text) or 'its answer is not understood'}"
    )


def _of_the_connection(error_text: str, endpoint: str, terms: SettingNames) -> str:
    if "InvalidCertificate" in error_text or "UnknownIssuer" in error_text:
        kind = re.search(r"InvalidCertificate\(\s*(\w+)", error_text)
        return (
            f"the certificate of {endpoint} is not trusted ({kind[1] if kind else 'UnknownIssuer'}); put its "
            f"authority's certificate into the Secret as {CA}, or correct the endpoint's name"
        )
    if "dns error" in error_text:
        return f"the name of {endpoint} cannot be resolved; correct the endpoint, or give an IP address"
    if "InvalidContentType" in error_text or "InvalidMessage" in error_text:
        return f"{endpoint} does not speak TLS; write http://, if its network may be trusted"
    if "169.254." in error_text:
        return (
            f"there are no credentials; put {KEY_ID} and {KEY} into {terms.secret}, "
            "or into your environment (profiles and SSO are not read)"
        )
    if "error sending request" in error_text or "timed out" in error_text.lower() or "TimedOut" in error_text:
        return (
            f"{endpoint} does not answer; check the endpoint's address, and that the network lets it through"
        )
    return ""


def _code(error_text: str) -> str:
    match = re.search(r"<Code>\s*([A-Za-z]+)\s*</Code>|\bcode: \"?([A-Za-z]+)", error_text)
    return (match[1] or match[2]) if match else ""


def _status(error_text: str) -> str:
    match = re.search(r"status code: (\d{3} [A-Za-z ]+)", error_text)
    return match[1].strip() if match else ""
