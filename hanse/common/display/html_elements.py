"""Builds a report as one HTML file. Texts stay text, and the file runs no script and loads nothing."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final
from xml.etree import ElementTree as ET

_POLICY: Final = "default-src 'none'; style-src 'unsafe-inline'; img-src data:"

Content = ET.Element | str


def document(title: str, body: ET.Element) -> str:
    head = element(
        "head",
        element("meta", charset="utf-8"),
        ET.Element("meta", {"http-equiv": "Content-Security-Policy", "content": _POLICY}),
        element("meta", name="viewport", content="width=device-width, initial-scale=1"),
        element("title", title),
        element("style", Path(__file__).with_name("report.css").read_text("utf-8")),
    )
    root = element("html", head, body, lang="en")
    return f"<!doctype html>\n{ET.tostring(root, 'unicode', method='html')}\n"


def element(tag: str, *children: Content, look: str = "", **attributes: str) -> ET.Element:
    """Texts come before elements. look: a class of the style sheet."""
    node = ET.Element(tag, attributes | ({"class": look} if look else {}))
    node.text = "".join(child for child in children if isinstance(child, str))
    node.extend(child for child in children if not isinstance(child, str))
    return node


def definitions(texts: Mapping[str, Any]) -> ET.Element:
    pairs = ((element("dt", label), element("dd", str(text))) for label, text in texts.items() if text)
    return element("dl", *(node for pair in pairs for node in pair))


def table_of(columns: Sequence[str], rows: Iterable[Sequence[Content]]) -> ET.Element:
    table = element("table", element("tr", *(element("th", name, scope="col") for name in columns)))
    for label, *values in rows:
        cells = (element("td", value) if isinstance(value, str) else value for value in values)
        table.append(element("tr", element("th", label, scope="row"), *cells))
    return element("div", table, look="scroll")
