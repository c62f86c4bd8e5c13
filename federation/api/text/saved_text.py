"""Decodes a file as editors save it."""

import codecs

from federation.api.errors import UnreadableManifest


def decode(data: bytes, source: str, encoding: str = "utf-8-sig") -> str:
    """Return a file's text, without its byte order mark. Raises: UnreadableManifest."""
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        problem = f"is not {encoding.removesuffix('-sig').upper()} text; save it as UTF-8"
        raise UnreadableManifest(source, "", "", f"line {line}", problem) from error


def decode_as_kubectl(data: bytes, source: str) -> str:
    """As `decode`, but a manifest or kubeconfig may also be in UTF-16 with a byte order mark."""
    is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return decode(data, source, "utf-16" if is_wide else "utf-8-sig")
