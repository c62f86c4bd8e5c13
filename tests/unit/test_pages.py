"""The documentation: its links lead somewhere, and its manifests and commands are valid."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest
import typer.main
import yaml

from federation.api.schemas import validation
from federation.apps import bundle
from hanse.cli import root
from tests.fakes import terminal

ROOT = Path(__file__).resolve().parents[2]
EXAMPLE = ROOT / "simulations/hospitals"
PAGES = [
    page
    for pattern in ("*.md", "docs/**/*.md", "examples/*.md", "manifests/*.md", "simulations/**/*.md")
    for page in sorted(ROOT.glob(pattern))
]
IDS = [str(page.relative_to(ROOT)) for page in PAGES]
HANSE = typer.main.get_command(root.app)
FENCED = re.compile(r"^```.*?^```$", re.MULTILINE | re.DOTALL)


def anchors(page: Path) -> set[str]:
    """The anchors of a page's headings, as GitHub makes them, and those that earlier headings had."""
    text = FENCED.sub("", page.read_text(encoding="utf-8"))
    return set(re.findall(r'^<a id="([\w-]+)"></a>$', text, re.MULTILINE)) | {
        re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
        for heading in re.findall(r"^#+ (.*)$", text, re.MULTILINE)
    }


@pytest.mark.parametrize("page", PAGES, ids=IDS)
def test_links_lead_somewhere(page: Path) -> None:
    """To a file of the repository, and to a heading in it."""
    text = FENCED.sub("", page.read_text(encoding="utf-8"))
    for link in re.findall(r"\]\(([^)\s]+)\)", text):
        if re.match(r"[a-z]+:", link):
            continue
        path, _, anchor = link.partition("#")
        target = (page.parent / path).resolve() if path else page
        assert target.exists(), link
        assert not anchor or anchor in anchors(target), link


@pytest.mark.parametrize("page", PAGES, ids=IDS)
def test_manifests_are_valid(page: Path) -> None:
    """This checks the fields, their types and the rules between them in every complete manifest of Hanse."""
    for block in re.findall(r"```yaml\n(.*?)```", page.read_text(encoding="utf-8"), re.DOTALL):
        for document in yaml.safe_load_all(block):
            if isinstance(document, dict) and str(document.get("apiVersion")).startswith("hanse.dev/"):
                validation.parse(document, page.name)


@pytest.mark.parametrize("page", PAGES, ids=IDS)
def test_commands_exist(page: Path) -> None:
    """This checks each Hanse command and its options, in indented blocks and between backticks."""
    text = page.read_text(encoding="utf-8")
    lines = re.findall(r"^ {4,}(?:\S*/)?hanse (.*)$", text, re.MULTILINE)
    for line in {*lines, *re.findall(r"`hanse ([a-z][^`]*)`", text)}:
        words = re.split(r"[|>#]", line)[0].split()
        command: Any = HANSE
        while words and hasattr(command, "commands"):
            if words[0] not in command.commands and (fallback := getattr(command, "fallback", "")):
                words.insert(0, fallback)
            assert words[0] in command.commands, line
            command = command.commands[words.pop(0)]
        options = {"--help", *(option for parameter in command.params for option in parameter.opts)}
        assert {word for word in words if re.match(r"--?[a-z]", word)} <= options, line


@pytest.mark.parametrize("page", PAGES, ids=IDS)
def test_objects_are_applied_in_one_way(page: Path) -> None:
    """An object that was applied by the client and then on the server's side causes a conflict."""
    lines = re.findall(r"^ {4,}(kubectl .*\bapply\b.*)$", page.read_text(encoding="utf-8"), re.MULTILINE)
    assert all("--server-side" in line for line in lines), lines


def test_each_digest_in_a_rule_is_the_examples_or_plainly_made_up() -> None:
    pages = "".join(page.read_text(encoding="utf-8") for page in PAGES)
    digests = set(re.findall(r"digests:\s+(?:\[|- )\"?(sha256:\w{64})", pages))
    assert digests == {bundle.pack(EXAMPLE / "app").digest, f"sha256:{'0' * 64}"}


@pytest.mark.parametrize("name", ["gate.md", "policies.md"])
def test_the_quoted_output_of_policy_test_is_the_real_one(name: str, tmp_path: Path) -> None:
    text = (ROOT / "docs/edge" / name).read_text(encoding="utf-8")
    (tmp_path / "policy.yaml").write_text(re.findall(r"```yaml\n(.*?)```", text, re.DOTALL)[0])
    command, quoted = re.findall(
        r"^    hanse (policy test .*?)\n[^`]*(?:`[^`]+`[^`]*)*```\n(.*?)```", text, re.M | re.S
    )[0]
    words = command.replace("simulations/hospitals", str(EXAMPLE)).replace(
        "policy.yaml", str(tmp_path / "policy.yaml")
    )

    printed = " ".join(terminal.hanse(*words.split()).stdout.split())

    assert [line for line in map(str.strip, quoted.splitlines()) if line != "…" and line not in printed] == []


def test_the_value_required_does_not_make_a_field_required() -> None:
    reference = (ROOT / "docs/reference/api/federatedtraining.md").read_text("utf-8")
    assert "| **dataset** | string | required |" in reference
    assert "| **confidential** | string |  |" in reference
