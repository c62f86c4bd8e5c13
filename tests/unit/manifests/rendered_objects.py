"""The objects of a chart, and those of the manifests that it must equal."""

from __future__ import annotations

import functools
import json
import pathlib
import re
from typing import Any

from tests.fakes import fast_yaml

EMPTY_BY_DEFAULT = ("configmap-hanse-pod-defaults.yaml", "configmap-hanse-bandwidth.yaml")
Objects = dict[tuple[str, str], dict[str, Any]]


def by_name(manifests: list[dict[str, Any]]) -> Objects:
    objects = {(manifest["kind"], manifest["metadata"]["name"]): manifest for manifest in manifests}
    assert len(objects) == len(manifests)
    for manifest in manifests:
        if text := (manifest.get("data") or {}).get("config.json"):
            manifest["data"]["config.json"] = json.loads(text)
    return objects


def by_hand(chart: pathlib.Path) -> str:
    """What `helm template` prints with the default values: the charts have few expressions."""
    values = fast_yaml.load((chart / "values.yaml").read_text())
    version = fast_yaml.load((chart / "Chart.yaml").read_text())["appVersion"]
    texts = []
    for template in sorted(chart.glob("templates/*.yaml")):
        if template.name in EMPTY_BY_DEFAULT:
            continue
        text = template.read_text()
        text = re.sub(r"{{- if [^}]+ }}\n(.*){{- end }}\n", r"\1", text, flags=re.DOTALL)
        text = re.sub(r"\n{{- with .*", "", text)
        text = re.sub(r"{{ \.Values\.tag .*?}}", version, text)
        text = re.sub(
            r"{{ \.Values\.(\S+) }}",
            lambda path: str(functools.reduce(dict.get, path[1].split("."), values)),
            text,
        )
        text = re.sub(
            r'{{ index .*resources.*"(.+)".*', lambda name: json.dumps(values["resources"][name[1]]), text
        )
        text = re.sub(r"{{ concat .*`(.+)`.*", r"\1", text)
        if "mustMergeOverwrite" in text:
            text = re.sub(r"{{ mustMerge.*", lambda _: json.dumps((chart / "config.json").read_text()), text)
        assert "{{" not in text, template
        texts.append(text)
    return "---\n".join(texts)
