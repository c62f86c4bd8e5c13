"""Write docs/reference from the code. `make generate` calls this with the directory to write to.

Run it in the repository's root, or in a copy of it.
"""

from __future__ import annotations

import ast
import enum
import functools
import inspect
import itertools
import json
import re
import sys
import textwrap
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import click
import pydantic
import typer.main
import yaml

import hanse
from coordinator.access import authorisation
from coordinator.aggregator.rounds import transitions
from coordinator.operator import config as coordinator_config
from edge_agent.agent import config as agent_config
from edge_agent.agent import lifecycle
from edge_agent.agent.owner import owner_metrics
from federation.api import meta, resources
from federation.api.owner_rules import release_words
from federation.api.schemas import schema
from federation.api.statuses import reasons
from federation.serving import request_metrics
from federation.telemetry import metrics
from hanse.cli import root
from hanse.cli.common import help_pages, output
from hanse.cli.training import watch
from hanse.edge.audit import stop_causes

ROOT = Path.cwd()
COMMON = 10
"""An option of more commands than this is described once, at the top of the page."""


def table(head: str, rows: Iterable[Iterable[str]]) -> str:
    """Return a Markdown table; head: the columns' names, with ` | ` between."""
    rule = " | ".join("---" for _ in head.split(" | "))
    cells = (" | ".join(cell.replace("|", "\\|") for cell in row) for row in rows)
    return "\n".join(f"| {line} |" for line in (head, rule, *cells))


# ---- commands --------------------------------------------------------------------------------------------


def commands() -> str:
    """Return every command of `hanse` with its arguments and options."""
    by_name = dict(_commands(typer.main.get_command(root.app), "hanse"))
    everywhere: dict[tuple[str, str], int] = {}
    for command in by_name.values():
        for row in _options(command):
            everywhere[row] = everywhere.get(row, 0) + 1
    common = [row for row, number in everywhere.items() if number > COMMON]
    parts = [
        "# Commands",
        "`hanse help COMMAND` shows the same text in a terminal. Most commands also accept these options:",
        table("option | effect", common),
        "## Exit codes",
        table("code | meaning", ((f"`{code}`", text) for code, text in output.EXIT_CODES.items())),
        "## JSON of a training",
        "What `hanse watch` and `hanse trainings` print with `-o json` has at least these fields:",
        table("field | meaning", ((f"`{name}`", text) for name, text in watch.FIELDS.items())),
    ]
    for name, command in by_name.items():
        paragraphs, examples = help_pages.read_help(command)
        parts += [f"## {name}", *paragraphs]
        if rows := [row for row in _options(command) if row not in common]:
            parts.append(table("argument or option | effect", rows))
        lines = (f"# {example.comment}\n{help_pages.fold(example.command, 76)}" for example in examples)
        parts.append("```shell\n" + "\n\n".join(lines) + "\n```")
    return "\n\n".join(parts)


def _commands(command: click.Command, name: str) -> Iterator[tuple[str, click.Command]]:
    if isinstance(command, click.Group):
        for word, child in command.commands.items():
            yield from _commands(child, f"{name} {word}")
    elif not command.hidden:
        yield name, command


def _options(command: click.Command) -> list[tuple[str, str]]:
    return [(f"`{name}`", text) for name, text in map(help_pages.describe_parameter, command.params)]


# ---- resources -------------------------------------------------------------------------------------------


def custom_resources() -> str:
    """Return the index of the kinds. Other pages link to its headings."""
    parts = ["# API reference", RESOURCES]
    for kind, resource in resources.KINDS.items():
        link = f"See [all fields of {kind}](api/{kind.lower()}.md)."
        parts += [f"## {kind}", schema.generate(resource)["description"], link]
    return "\n\n".join(parts)


RESOURCES = """
Each kind has its own page, with a table for each object in its spec and status. On a cluster,
`kubectl explain` shows the same descriptions along with each field's bounds, as in `kubectl explain ft.spec`.
""".strip()


def kind_page(kind: str) -> str:
    """Return the page of one custom resource, with a table for each of its objects."""
    document = schema.generate(resources.KINDS[kind])
    parts = [f"# {kind}", document["description"]]
    parts.append("A field of the spec can be updated at any time, unless this page says otherwise.")
    tables = "\n\n".join(
        text for part in ("spec", "status") for text in _objects(document["properties"][part], part)
    )
    if exception := resources.KINDS[kind].CHANGEABLE_IN_WORDS:  # `kubectl explain` repeats it for each field
        parts[-1] += f" Every field can be updated if {exception}."
        tables = tables.replace(f", unless {exception}.", ".")
    return "\n\n".join((*parts, tables))


def _objects(node: Mapping[str, Any], path: str) -> Iterator[str]:
    """Yield the heading and the table of an object, and then those of the objects within it."""
    is_spec = path.startswith("spec")
    rows, limits, nested = [], [], []
    for name, child in node["properties"].items():
        inner, inner_path = _find_element(child, f"{path}.{name}")
        type_name = _name_type(child)
        if inner.get("properties"):
            nested.append((inner, inner_path))
            type_name = f"[{type_name}](#{re.sub(r'[^a-z0-9]', '', inner_path.lower())})"
        is_required = name in node.get("required", ())
        default = [_format_default(child, is_required=is_required)] if is_spec else []
        # The site breaks code in mid-word when a column is narrow, so the name is bold instead.
        text, limit = _describe_field(name, child, is_spec=is_spec, is_required=is_required)
        rows.append([f"**{name}**", type_name, *default, text])
        limits.append(limit)
    yield f"{'###' if '.' in path else '##'} {path}"
    if len(limits) > 1 and len(set(limits)) == 1 and limits[0]:
        yield f"*{limits[0]}*"
    else:
        for row, limit in zip(rows, limits, strict=True):
            row[-1] += f" *{limit}*" if limit else ""
    yield table("Field | Type | Default | Description" if is_spec else "Field | Type | Description", rows)
    for inner, inner_path in nested:
        yield from _objects(inner, inner_path)


def _find_element(node: Mapping[str, Any], path: str) -> tuple[Mapping[str, Any], str]:
    """Return the schema and path of the elements of a list or map, or else those of the field itself."""
    for key, suffix in (("items", "[]"), ("additionalProperties", ".*")):
        if isinstance(node.get(key), dict):
            return _find_element(node[key], path + suffix)
    return node, path


def _name_type(node: Mapping[str, Any]) -> str:
    for key, container in (("items", "list"), ("additionalProperties", "map")):
        if isinstance(node.get(key), dict):
            return f"{container} of {_name_type(node[key])}"
    if node.get("x-kubernetes-int-or-string"):
        return "integer or string"
    return "timestamp" if node.get("format") == "date-time" else str(node.get("type", "any"))


def _format_default(node: Mapping[str, Any], *, is_required: bool) -> str:
    default = node.get("default", "")
    if default != "" and not isinstance(default, dict):
        return f"`{json.dumps(default)}`"
    return "required" if is_required else ""


def _describe_field(
    name: str, node: Mapping[str, Any], *, is_spec: bool, is_required: bool
) -> tuple[str, str]:
    """Return a field's description without its default and bounds, and in a spec any limit on updates."""
    whole = node["description"].removeprefix(f"{name} ")
    start = max(whole.rfind(rule.removesuffix(".")) for rule in meta.Change)
    text, change = whole[:start].rstrip(), whole[start:]
    if is_spec:
        for sentence in reversed(schema.describe_constraints(node, is_required=is_required)):
            text = text.removesuffix(f" {sentence}")
    text = re.sub(r"^(is|are) ", "", text)
    return text[:1].upper() + text[1:], change if is_spec and change != meta.Change.ANY_TIME else ""


# ---- reasons ---------------------------------------------------------------------------------------------


def words_of_status() -> str:
    """Return every phase, condition, state and reason."""
    intro = "Every phase, condition, state and reason in the status of a resource or in an Event."
    parts = ["# Reasons", f"{intro} How to read them: [Troubleshooting](../guide/troubleshooting.md)."]
    for vocabulary in reasons.VOCABULARY:
        rows = ((f"`{member.value}`", member.doc) for member in vocabulary)
        title = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", vocabulary.__name__).capitalize()
        parts += [f"## {title}", inspect.cleandoc(vocabulary.__doc__ or ""), table("value | meaning", rows)]
    return "\n\n".join([*parts, *_describe_gate_words()])


def _describe_gate_words() -> list[str]:
    notices = ((f"`{word}`", text) for word, text in release_words.NOTICES.items())
    causes = ((f"`{word}`", text) for word, text in stop_causes.EXPLANATIONS.items())
    return [
        "## Gate notice",
        "What a gate tells the data scientist about a reply that it has filtered.",
        table("value | meaning", notices),
        "## Stopped reply",
        "Why a gate has stopped a reply: `status_code` of a line `Stopped` in the owner's audit log.",
        table("value | meaning", causes),
    ]


# ---- permissions -----------------------------------------------------------------------------------------

CALLERS = {
    "cluster": "edge agents, for their own cluster",
    "aggregator": "aggregators, for their own training",
    "client": "clients of the aggregator's own training",
    "coordinator": "the coordinator",
}
ROLES = (
    ("edge/base/rbac.yaml", "Role", "The edge agent, in its own namespace `hanse`"),
    ("hub/base/rbac.yaml", "ClusterRole", "The coordinator, in all namespaces of the hub"),
    ("hub/base/rbac.yaml", "Role", "The coordinator, in its own namespace `hanse-system`"),
    ("hub/setup/people.yaml", "ClusterRole", "People, on the hub"),
    ("edge/setup/people.yaml", "ClusterRole", "People, on an edge"),
)


def permissions() -> str:
    """Return what each program may do with the Kubernetes API, and who may call which gRPC method."""
    parts = ["# Permissions", PERMISSIONS]
    for file, kind, title in ROLES:
        rules = list(_rules((ROOT / "manifests" / file).read_text(encoding="utf-8"), kind))
        parts += [f"## {title}", table("resources | verbs | why", rules)]
    parts += ["## Calls", "Which gRPC methods exist, and whose certificate each accepts."]
    rows = []
    for method, rule in authorisation.TABLE.items():
        callers = [CALLERS[kind] for kind in sorted(rule.kinds)]
        if rule.anonymous:
            callers.insert(0, "anyone with a one-time token")
        name = method.rsplit(".", 1)[-1].replace("/", ".")
        rows.append((f"`{name}`", rule.listener.value, "; ".join(callers)))
    return "\n\n".join([*parts, table("call | listener | callers", rows)])


PERMISSIONS = """
What Hanse's programs may do with the Kubernetes API. Clients and aggregators have no access to it: their
pods have no token, and their NetworkPolicies do not lead to an API server.

RBAC cannot restrict a program to its own objects. On the hub an admission policy does: outside
`hanse-system`, the coordinator can create, change and delete only objects with the label
`app.kubernetes.io/managed-by: hanse`, and its Jobs run without privileges
(`manifests/hub/base/admission.yaml`).
""".strip()


def _rules(text: str, kind: str) -> Iterator[tuple[str, str, str]]:
    """Yield each rule of the roles of this kind, explained by the comment above it."""
    for document in re.split(r"^---$", text, flags=re.MULTILINE):
        if f"\nkind: {kind}\n" not in f"\n{document}":
            continue
        why = ""
        for comment, rule in re.findall(
            r"((?:^  #.*\n)*)(^  - apiGroups:.*\n(?:^    .*\n?)+)", document, re.MULTILINE
        ):
            why = " ".join(re.findall(r"# ?(.*)", comment)) or why
            ((parsed),) = yaml.safe_load(textwrap.dedent(rule))
            group = "".join(f"{name}: " for name in parsed["apiGroups"] if name)
            yield f"{group}{', '.join(parsed['resources'])}", ", ".join(parsed["verbs"]), why


# ---- settings --------------------------------------------------------------------------------------------


def settings() -> str:
    """Return every setting of coordinator and agent, with its default."""
    head = "setting | default | meaning"
    return "\n\n".join(
        [
            "# Settings",
            "Each program reads one JSON file when it starts, on a cluster `config.json` of a ConfigMap.\n"
            "Restart the program after a change.",
            "## Coordinator",
            "ConfigMap `hanse-coordinator` in the namespace `hanse-system` of the hub.",
            table(head, _settings(coordinator_config.CoordinatorConfig, "")),
            "## Edge agent",
            "ConfigMap `hanse-agent` in the namespace `hanse` of an edge.",
            table(head, _settings(agent_config.AgentConfig, "")),
        ]
    )


def _settings(model: type[pydantic.BaseModel], prefix: str) -> Iterator[tuple[str, str, str]]:
    """Yield a row for each field; the string below a field describes it."""
    body = ast.parse(textwrap.dedent(inspect.getsource(model))).body[0].body  # type: ignore[attr-defined]
    described = {
        field.target.id: " ".join(text.value.value.split())
        for field, text in itertools.pairwise(body)
        if isinstance(field, ast.AnnAssign) and isinstance(text, ast.Expr)
    }
    for name, field in model.model_fields.items():
        nested = [part for part in _parts(field.annotation) if issubclass(part, pydantic.BaseModel)]
        default = "" if nested else field.get_default(call_default_factory=True)
        if isinstance(default, bool | float):
            default = json.dumps(default).removesuffix(".0")
        default_text = "required" if field.is_required() else f"`{default}`" if default else ""
        yield f"`{prefix}{name}`", default_text, described[name]
        for part in nested:
            yield from _settings(part, f"{prefix}{name}.")


def _parts(annotation: Any) -> Iterator[type]:
    """Yield the classes that an annotation names."""
    if isinstance(annotation, type):
        yield annotation
    for part in getattr(annotation, "__args__", ()):
        yield from _parts(part)


# ---- metrics, states -------------------------------------------------------------------------------------


def all_metrics() -> str:
    """Return every metric of the coordinator and of the model server."""
    how = "The coordinator serves these for Prometheus; see [Monitoring](../operate/monitoring.md)."
    parts = ["# Metrics", how, _metrics(metrics.ALL), "## Model server"]
    how = "Each server of a model answers `GET /metrics` with these; see [Serving](../guide/serving.md)."
    of_edge = (
        "An edge's agent can serve these to its owner; "
        "see [Alerts](../specifications/audit-log.md#events-and-alerts)."
    )
    return "\n\n".join(
        [*parts, how, _metrics(request_metrics.ALL), "## Edge", of_edge, _metrics(owner_metrics.ALL)]
    )


def _metrics(of: Iterable[metrics.Metric]) -> str:
    rows = (
        (
            f"`{metric.name}`",
            metric.kind.value,
            ", ".join(f"`{label}`" for label in metric.labels),
            metric.help,
        )
        for metric in of
    )
    return table("metric | type | labels | meaning", rows)


def states() -> str:
    """Draw the state machines of aggregator and agent."""
    return "\n\n".join(
        [
            "# States",
            "For developers: the state machines of a training, drawn from the tables that the code uses.",
            *_diagram("The training", transitions.RUN, transitions.Run.GATHERING, transitions.Run.RESUMING),
            *_diagram("A client, in the aggregator", transitions.NODE, transitions.Node.UNKNOWN),
            *_diagram("A message", transitions.MESSAGE, transitions.Message.HELD),
            *_diagram("A client, in the edge agent", lifecycle.TRANSITIONS, lifecycle.State.DECIDING),
        ]
    )


def _diagram(title: str, transitions: Mapping[Any, Mapping[Any, Any]], *first: enum.Enum) -> Iterator[str]:
    """Yield heading and picture; transitions that leave a state as it is are not drawn."""
    yield f"## {title}"
    lines = ["```mermaid", "stateDiagram-v2", *(f"    [*] --> {state.value}" for state in first)]
    for state, row in transitions.items():
        arrows: dict[enum.Enum, list[str]] = {}
        for fact, after in row.items():
            arrows.setdefault(after, []).append(fact.value)
        arrows.pop(state, None)
        lines += [
            f"    {state.value} --> {after.value}: {', '.join(facts)}" for after, facts in arrows.items()
        ]
        if not arrows:
            lines.append(f"    {state.value} --> [*]")
    yield "\n".join([*lines, "```"])


# ---- import hanse ----------------------------------------------------------------------------------------


def python_api() -> str:
    """Return each public name of `import hanse` with its signature and its docstring."""
    public = [getattr(hanse, name) for name in hanse.__all__]
    classes = [member for member in public if inspect.isclass(member)]
    errors = [member for member in classes if issubclass(member, Exception)]
    parts = [
        "# Python",
        "These are all public names of `import hanse`. The [guide](../guide/python.md) has examples.",
        "## Errors",
        table(
            "class | kind of | meaning",
            (
                (f"`hanse.{error.__name__}`", f"`{error.__base__.__name__}`", inspect.getdoc(error))
                for error in sorted(errors, key=lambda error: len(error.__mro__))
            ),
        ),
    ]
    for function in filter(inspect.isfunction, public):
        parts += [f"## hanse.{function.__name__}", *_usage(function.__name__, function)]
    for cls in (cls for cls in classes if cls not in errors):
        parts.append(f"## hanse.{cls.__name__}")
        is_made_by_users = cls in (hanse.Edge, hanse.Hub)
        parts += _usage(cls.__name__, cls) if is_made_by_users else _paragraphs(cls)
        members = {name: member for name, member in vars(cls).items() if not name.startswith("_")}
        if properties := [name for name, member in members.items() if isinstance(member, property)]:
            rows = ((f"`{name}`", inspect.getdoc(members[name])) for name in properties)
            parts.append(table("property | meaning", rows))
        for name, method in members.items():
            if inspect.isfunction(method):
                parts += [f"### {cls.__name__}.{name}", *_usage(name, method)]
    return "\n\n".join(parts)


def _usage(name: str, function: Any) -> list[str]:
    """Return how a function is called, without types, and its docstring."""
    parameters = [
        parameter.replace(annotation=parameter.empty)
        for parameter in inspect.signature(function).parameters.values()
        if parameter.name != "self"
    ]
    call = textwrap.fill(f"{name}{inspect.Signature(parameters)}", 100, subsequent_indent="    ")
    return [f"```python\n{call}\n```", *_paragraphs(function)]


def _paragraphs(documented: Any) -> list[str]:
    """Return a docstring as Markdown. Each line that describes arguments becomes an item of a list."""
    text = re.sub(r"(?m)^([a-z_, ]+): ", r"- `\1`: ", inspect.getdoc(documented))
    return text.split("\n\n")


PAGES = {
    "commands": commands,
    "python": python_api,
    "resources": custom_resources,
    **{f"api/{kind.lower()}": functools.partial(kind_page, kind) for kind in resources.KINDS},
    "reasons": words_of_status,
    "permissions": permissions,
    "settings": settings,
    "metrics": all_metrics,
    "states": states,
}

if __name__ == "__main__":
    directory = Path(sys.argv[1])
    (directory / "api").mkdir(parents=True, exist_ok=True)
    for name, page in PAGES.items():
        text = f"<!-- Made by `make generate`; do not edit. -->\n{page()}\n"
        (directory / f"{name}.md").write_text(text, encoding="utf-8")
